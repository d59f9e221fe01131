package rotateca

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

func simulate(t *testing.T, name, hosts string, test func(*world, *machine)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, strings.Fields(hosts)...)
			test(w, w.machines[0])
		})
	})
}

// complete runs the command until the power lasts. Then all hosts must accept each other.
func (m *machine) complete(r Request) *Result {
	t := m.w.t
	t.Helper()
	got, err := m.run(r)
	for errors.Is(err, errPower) {
		got, err = m.run(r)
	}
	if err != nil {
		t.Fatalf("%s: %v", m.name, err)
	}
	for _, other := range m.w.machines {
		if !m.reaches(other) || other != m && !other.reaches(m) {
			t.Fatalf("%s and %s do not work together after %+v", m.name, other.name, got)
		}
	}
	return got
}

func (m *machine) reaches(server *machine) bool {
	const etcdCA = pki + "etcd/ca.crt"
	if member, client := server.loaded[etcdPod], m.loaded[apiServer]; member != nil && client != nil {
		if !trusts(member[etcdCA], client[pki+"apiserver-etcd-client.crt"]) || !trusts(client[etcdCA], server.read(pki+"etcd/server.crt")) {
			return false
		}
	}
	if !server.isPlane() || m.loaded[kubelet] == nil {
		return true
	}
	conf := must(nodefiles.ParseKubeconfig(m.loaded[kubelet][nodefiles.Conf("kubelet.conf")]))
	_, err := tls.X509KeyPair(server.read(pki+"apiserver.crt"), server.read(pki+"apiserver.key"))
	return err == nil && trusts(conf.Cluster.CertificateAuthorityData, server.read(pki+"apiserver.crt")) &&
		trusts(server.read(pki+"ca.crt"), m.loaded[kubelet][kubeletClient])
}

func (m *machine) servesOldClients(k Key, file string) {
	m.w.t.Helper()
	if !trusts(certs.EncodeCert(m.w.cas[k].Cert), m.read(pki+file)) {
		m.w.t.Errorf("%s locks out clients that know only the old %s before --finish", m.name, k)
	}
}

// drive follows the results, from the first control plane on.
func (w *world) drive(r Request) *Result {
	w.t.Helper()
	got := w.machines[0].complete(r)
	for next, runs := got.Rotation.Next, 0; len(next) > 0; runs++ {
		m := w.machine(next[0])
		if got = m.complete(r); runs > 20 {
			w.t.Fatalf("no progress: %+v", got)
		}
		if next = next[1:]; m.isPlane() {
			next = got.Rotation.Next
		}
	}
	return got
}

// ends checks that exactly these keys are new, and that nothing else is left of the rotation.
func (w *world) ends(g Goal, outcome string, replaced ...Key) {
	w.t.Helper()
	if got := w.drive(Request{Goal: g}); got.Outcome != outcome {
		w.t.Fatalf("got %+v, want %s", got, outcome)
	}
	for _, m := range w.machines {
		for k, old := range w.cas {
			list := parseAnchors(m.read(k.files(config.DefaultCertsDir).Cert))
			if len(list) > 1 || len(list) == 1 && certs.SamePublicKey(list[0].public, old.Key.Public()) == slices.Contains(replaced, k) {
				w.t.Errorf("%s trusts the wrong %s", m.name, k)
			}
		}
		for file, data := range m.files() {
			for _, trace := range []string{nodefiles.SignerCert, nodefiles.RotationKey, `"secrets"`, "CERTIFICATE-----\n-----BEGIN CERT"} {
				if strings.Contains(file+string(data), trace) {
					w.t.Errorf("%s of %s has %q", file, m.name, trace)
				}
			}
		}
	}
}

func (m *machine) refuses(r Request, code faults.Code, says string) {
	m.w.t.Helper()
	before := m.files()
	_, err := m.run(r)
	var fault *faults.Fault
	if !errors.As(err, &fault) || fault.Code() != code || !strings.Contains(fmt.Sprint(fault.What, fault.Why, fault.Fixes.Texts()), says) {
		m.w.t.Errorf("%s: got %v, want code %d and %q", m.name, err, code, says)
	}
	if !maps.EqualFunc(before, m.files(), bytes.Equal) {
		m.w.t.Errorf("%s has changed files before: %v", m.name, err)
	}
}

func (w *world) forge(change func(*rotation.Record)) {
	store := rotation.Store{API: w.api}
	check(store.Update(w.t.Context(), must(store.Read(w.t.Context())), change))
}

func (w *world) loseRecord() {
	check(w.api.Delete(w.t.Context(), &corev1.ConfigMap{ObjectMeta: inSystem(rotation.ConfigMap)}))
}

func only(keys ...Key) Request { return Request{Keys: keys} }

func TestRotation(t *testing.T) {
	simulate(t, "All", "cp-1 cp-2 worker", func(w *world, cp *machine) {
		w.drive(only(Keys()...))
		cp.servesOldClients(ClusterCA, "apiserver.crt")
		cp.servesOldClients(EtcdCA, "etcd/server.crt")
		if again := cp.complete(Request{}); len(again.Restarted) > 0 {
			w.t.Errorf("a repeated run restarts %v", again.Restarted)
		}
		w.ends(Finish, finished, Keys()...)
		w.ends(Finish, finished, Keys()...)
		cp.refuses(Request{Goal: Rollback}, faults.CodeUnsafe, "no CA rotation")
	})
	simulate(t, "EachKey", "cp worker", func(w *world, _ *machine) {
		for i, k := range Keys() {
			w.drive(only(k))
			w.ends(Finish, finished, Keys()[:i+1]...)
		}
	})
	simulate(t, "RollbackWithoutTheKey", "cp-1 cp-2 worker", func(w *world, cp *machine) {
		w.secret = ""
		cp.complete(only(Keys()...))
		w.machine("cp-2").refuses(Request{}, faults.CodeUsage, "needs the key")
		w.ends(Rollback, rolledBack)
	})
	simulate(t, "RollbackHalfSigned", "cp-1 worker cp-2", func(w *world, _ *machine) {
		for _, m := range w.machines {
			m.complete(only(Keys()...))
		}
		w.machine("worker").refuses(Request{}, faults.CodeUnsafe, "after all control planes")
		w.ends(Rollback, rolledBack)
	})
	simulate(t, "PowerFailsAtEachChange", "cp worker", func(w *world, _ *machine) {
		calls := map[string]int{}
		w.fails = func(change string) bool {
			calls[change]++
			return calls[change] == 1 || change != "start kubelet" && !strings.HasPrefix(change, "write") && calls[change]%2 == 1
		}
		w.drive(only(ClusterCA))
		w.ends(Rollback, rolledBack)
		w.drive(only(ClusterCA))
		w.ends(Finish, finished, ClusterCA)
	})
	simulate(t, "Dependents", "cp", func(w *world, cp *machine) {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web", CreationTimestamp: metav1.Now()}}
		pod.Spec = corev1.PodSpec{NodeName: "cp", Volumes: []corev1.Volume{{}}}
		pod.Spec.Volumes[0].Projected = &corev1.ProjectedVolumeSource{
			Sources: []corev1.VolumeProjection{{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{}}},
		}
		check(w.api.Set(pod))
		for _, name := range []string{"old", "new"} {
			w.secrets.Items = append(w.secrets.Items, corev1.Secret{
				ObjectMeta: inSystem(name), Data: map[string][]byte{"token": []byte(cp.token())},
			})
			w.drive(only(ServiceAccount))
		}
		want := []Dependent{{"Pod", "shop/web", "restart"}, {"Secret", "kube-system/old", "recreate"}}
		if got := cp.complete(Request{}).Dependents; !slices.Equal(got, want) {
			w.t.Errorf("got %v, want %v", got, want)
		}
		cp.refuses(Request{Goal: Finish}, faults.CodeUnsafe, "shop/web")
		cp.complete(Request{Goal: Finish, Force: true})
		w.ends(Finish, finished, ServiceAccount)
	})
}

func TestRefusals(t *testing.T) {
	const unsafe = faults.CodeUnsafe
	simulate(t, "Order", "cp worker", func(w *world, cp *machine) {
		worker := w.machine("worker")
		cp.refuses(Request{Goal: Finish}, unsafe, "no CA rotation")
		worker.refuses(only(ClusterCA), unsafe, "no CA rotation")
		worker.off = true
		cp.refuses(only(ServiceAccount), unsafe, "do not work: worker")
		worker.off = false
		cp.complete(only(ClusterCA))
		cp.refuses(only(EtcdCA), unsafe, "must wait")
		cp.refuses(Request{Goal: Finish}, unsafe, "first run on worker")
		w.drive(Request{})
		cp.complete(Request{Goal: Finish})
		cp.refuses(Request{Goal: Rollback}, unsafe, "cannot be turned back")
		w.forge(func(r *rotation.Record) { r.Stage = string(trust) })
		cp.refuses(Request{}, unsafe, "cannot follow")
		w.emptyRecord()
		check(w.api.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "worker"}})) // without its report
		cp.refuses(Request{Goal: Finish}, unsafe, "still accepts the old ca")
	})
	simulate(t, "FalseReport", "cp worker", func(w *world, cp *machine) {
		worker := w.machine("worker")
		before := worker.loaded[kubelet]
		cp.complete(only(ClusterCA))
		worker.complete(Request{})
		worker.loaded[kubelet] = before
		cp.refuses(Request{}, unsafe, "not in effect on worker")
	})
	simulate(t, "ChangedRecord", "cp-1 cp-2", func(w *world, cp *machine) {
		other := w.machine("cp-2")
		cp.complete(only(ClusterCA))
		other.refuses(Request{Secret: config.Secret(certs.NewCertificateKey())}, unsafe, "does not open")
		planted := change{Key: EtcdCA, Anchors: [2]anchor(parseAnchors(certs.EncodeCert(newCA("planted").Cert, w.cas[ClusterCA].Cert)))}
		w.forge(func(r *rotation.Record) { r.Data[planField] = string(must(json.Marshal([]change{planted}))) })
		other.refuses(Request{}, unsafe, "does not open")
		other.refuses(Request{Goal: Rollback}, unsafe, "does not open")
		cp.refuses(Request{}, unsafe, "does not know")
		w.loseRecord()
		w.drive(Request{})
		w.ends(Finish, finished, ClusterCA)
	})
	simulate(t, "EtcdOnWorker", "cp worker", func(w *world, cp *machine) {
		const manifest = config.ManifestsDir + "/etcd.yaml"
		w.machine("worker").write(manifest, cp.read(manifest))
		cp.complete(only(ClusterCA, EtcdCA))
		w.machine("worker").refuses(Request{}, unsafe, "both a node and a host")
		w.ends(Rollback, rolledBack)
	})
	simulate(t, "ExternalCA", "cp", func(w *world, cp *machine) {
		check(cp.Remove(w.t.Context(), pki+"ca.key"))
		cp.refuses(only(Keys()...), unsafe, "without its private key")
	})
}

// intermediate returns a CA below root.
func intermediate(root *certs.Authority, change func(*x509.Certificate)) *certs.Authority {
	ca := newCA("intermediate")
	change(ca.Cert)
	ca.Cert = must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, ca.Cert, root.Cert, ca.Key.Public(), root.Key))))
	return ca
}

func TestSupplied(t *testing.T) {
	r, f := Request{Keys: []Key{ClusterCA}, From: "/new"}, ClusterCA.files("/new")
	simulate(t, "Refused", "cp", func(w *world, cp *machine) {
		cp.refuses(r, faults.CodeUsage, "has none of the keys")
		root := newCA("root")
		for says, ca := range map[string]*certs.Authority{
			"not the private key": {Cert: root.Cert, Key: newCA("other").Key},
			"not that of a CA":    intermediate(root, func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageDigitalSignature }),
			"expired":             intermediate(root, func(c *x509.Certificate) { c.NotAfter = time.Now() }),
			"name constraints":    intermediate(root, func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"example.com"} }),
			"in use already":      w.cas[ClusterCA],
		} {
			cp.writeCA(f, ca)
			cp.refuses(r, faults.CodeUsage, says)
		}
		cp.write(f.Key, make([]byte, suppliedLimit+1))
		cp.refuses(r, faults.CodeUsage, "1 MiB")
		check(cp.Remove(w.t.Context(), f.Key))
		cp.refuses(r, faults.CodeUsage, f.Key)
	})
	simulate(t, "Intermediate", "cp", func(w *world, cp *machine) {
		root := newCA("root")
		ca := intermediate(root, func(c *x509.Certificate) { c.MaxPathLen, c.MaxPathLenZero = 0, true })
		cp.writeCA(f, ca)
		cp.write(f.Cert, certs.EncodeCert(ca.Cert, root.Cert))
		w.drive(r)
		w.ends(Finish, finished, ClusterCA)
		if !bytes.Equal(cp.read(pki+"ca.crt"), certs.EncodeCert(ca.Cert)) {
			w.t.Error("ca.crt is not the supplied CA alone")
		}

		// Its root must leave with it, and it cannot cross-sign.
		cp.write(pki+"ca.crt", cp.read(f.Cert))
		if _, err := cp.run(only(ClusterCA)); !errors.Is(err, certs.ErrPathLength) {
			w.t.Errorf("got %v, want a stop before the new CA signs", err)
		}
		w.drive(Request{Force: true})
		w.ends(Finish, finished, ClusterCA)
	})
}
