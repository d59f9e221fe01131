package rotateca

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/faults"
)

func (w *world) emptyRecord() {
	check(w.api.Set(&corev1.ConfigMap{ObjectMeta: inSystem(rotation.ConfigMap)}))
}

func (m *machine) reportsLoss(says string) {
	m.w.t.Helper()
	if got, err := m.status(); err == nil || !strings.Contains(err.Error(), says) {
		m.w.t.Errorf("%s: got %+v, %v; want a lost record with %q", m.name, got, err, says)
	}
}

func (w *world) reportsEnd() {
	w.t.Helper()
	for _, m := range w.machines {
		if got, err := m.status(); err != nil || !got.Rotation.Finished {
			w.t.Errorf("%s: got %+v, %v", m.name, got, err)
		}
	}
}

// The record is lost after the control planes have dropped their secrets.
func TestLostInLastStage(t *testing.T) {
	for name, lose := range map[string]func(*world){"deleted": (*world).loseRecord, "worker has not": (*world).emptyRecord} {
		simulate(t, "Finish "+name, "cp worker", func(w *world, cp *machine) {
			w.drive(only(Keys()...))
			cp.complete(Request{Goal: Finish})
			lose(w)
			cp.reportsLoss(name)
			cp.refuses(only(ClusterCA), faults.CodeUnsafe, "--finish")
			w.machine("worker").refuses(Request{Goal: Finish}, faults.CodeUnsafe, "restore the record")
			w.ends(Finish, finished, Keys()...)
			w.reportsEnd()
		})
		simulate(t, "Rollback "+name, "cp worker", func(w *world, cp *machine) {
			cp.complete(only(ClusterCA))
			w.machine("worker").complete(Request{})
			cp.complete(Request{Goal: Rollback})
			lose(w)
			cp.reportsLoss(name)
			w.ends(Rollback, rolledBack)
			w.reportsEnd()
		})
	}
	simulate(t, "OtherControlPlane", "cp-1 cp-2", func(w *world, cp *machine) {
		w.drive(only(EtcdCA))
		cp.complete(Request{Goal: Finish})
		w.emptyRecord()
		cp.reportsLoss("cp-2 has not")
		w.ends(Finish, finished, EtcdCA)
	})
}

// All hosts have completed the last stage, but the cluster's objects still serve the old keys.
func TestLostBeforeTheEnd(t *testing.T) {
	almost := func(w *world, cp *machine) {
		w.drive(only(Keys()...))
		cp.complete(Request{Goal: Finish})
		w.machine("worker").complete(Request{Goal: Finish})
		w.emptyRecord()
	}
	simulate(t, "DelegatedTrust", "cp worker", func(w *world, cp *machine) {
		almost(w, cp)
		cp.reportsLoss("still accept the old CAs")
		w.ends(Finish, finished, Keys()...)
		w.reportsEnd()
	})
	simulate(t, "Token", "cp worker", func(w *world, cp *machine) {
		token := corev1.Secret{ObjectMeta: inSystem("bootstrap-token-abcdef")}
		token.CreationTimestamp = metav1.Now()
		check(w.api.Set(&token))
		w.drive(only(ClusterCA))
		w.secrets.Items = append(w.secrets.Items, token)
		cp.complete(Request{Goal: Finish})
		w.machine("worker").complete(Request{Goal: Finish})
		w.emptyRecord()
		cp.reportsLoss("not revoked")
		w.ends(Finish, finished, ClusterCA)
		if w.api.Get(w.t.Context(), &token) == nil {
			w.t.Error("the token has survived")
		}
		w.secrets.Items[0].CreationTimestamp = metav1.Now() // one for the next join
		w.reportsEnd()
	})
	simulate(t, "JoinedMeanwhile", "cp worker", func(w *world, cp *machine) {
		almost(w, cp)
		for k := range w.cas {
			f := k.files(strings.TrimSuffix(pki, "/"))
			ca := newCA("unused") // of sa, only the key counts
			if ca.Key = must(certs.ParseKey(cp.read(f.Key))); k != ServiceAccount {
				ca.Cert = must(certs.ParseCerts(cp.read(f.Cert)))[0]
			}
			w.cas[k] = ca
		}
		w.add("cp-2").install()
		w.secret = ""
		w.ends(Finish, finished)
	})
}
