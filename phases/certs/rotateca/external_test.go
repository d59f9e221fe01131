package rotateca

import (
	"context"
	"testing"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

const etcdUnit = "etcd.service"

type keyValues struct {
	etcd.Store
	values map[string][]byte
}

func (s *keyValues) Read(_ context.Context, key string) ([]byte, bool, error) {
	value, found := s.values[key]
	return value, found, nil
}

func (s *keyValues) Write(_ context.Context, key string, value []byte) (int64, error) {
	s.values[key] = value
	return 0, nil
}

// moveEtcd gives etcd two hosts of its own. Only the first has the key of its CA.
func (w *world) moveEtcd(cp *machine) {
	w.external = &keyValues{values: map[string][]byte{}}
	check(cp.RemoveAll(w.t.Context(), config.ManifestsDir+"/etcd.yaml", pki+"etcd/ca.key", pki+"etcd/server.crt"))
	delete(cp.loaded, etcdPod)
	for _, m := range []*machine{w.add("etcd-1"), w.add("etcd-2")} {
		m.writeCA(EtcdCA.files(config.DefaultCertsDir), w.cas[EtcdCA])
		m.writeLeaf("etcd/server", EtcdCA)
		m.writeLeaf("etcd/healthcheck-client", EtcdCA)
		m.SetService(etcdUnit, host.ServiceStatus{Active: true})
		m.HandleService(etcdUnit, func(host.ServiceAction) error { return m.start(etcdPod) })
		check(m.start(etcdPod))
	}
	check(w.machine("etcd-2").Remove(w.t.Context(), pki+"etcd/ca.key"))
}

func (m *machine) connectExternal(t *Task) {
	if m.w.external == nil {
		return
	}
	t.ExternalEtcd = func(context.Context) (etcd.Store, func() error, error) {
		return m.w.external, func() error { return nil }, nil
	}
	if !m.isPlane() {
		t.Connect, t.Runtime = nil, nil
		flags := []string{
			"--trusted-ca-file=" + pki + "etcd/ca.crt", "--advertise-client-urls=" + etcd.ClientURL(m.name),
			"--cert-file=" + pki + "etcd/server.crt", "--key-file=" + pki + "etcd/server.key",
		}
		t.Member = &EtcdHost{
			Flags: membership.WordFlags(flags), Unit: etcdUnit, Check: context.Cause,
			InTurn: func(ctx context.Context, restart func(context.Context) error) error { return restart(ctx) },
		}
	}
}

func TestExternalEtcd(t *testing.T) {
	simulate(t, "BackAndForth", "cp", func(w *world, cp *machine) {
		w.moveEtcd(cp)
		w.drive(only(EtcdCA, ServiceAccount))
		w.ends(Rollback, rolledBack)
		w.drive(only(ClusterCA, EtcdCA))
		w.machine("etcd-1").servesOldClients(EtcdCA, "etcd/server.crt")
		w.machine("etcd-2").servesOldClients(EtcdCA, "etcd/server.crt")
		w.ends(Finish, finished, ClusterCA, EtcdCA)
		for _, m := range w.machines {
			if has := m.read(pki+"etcd/ca.key") != nil; has != (m.name == "etcd-1") {
				w.t.Errorf("%s has the key of etcd's CA: %t", m.name, has)
			}
		}
	})
	simulate(t, "KeyOnNoHost", "cp", func(w *world, cp *machine) {
		w.moveEtcd(cp)
		check(w.machine("etcd-1").Remove(w.t.Context(), pki+"etcd/ca.key"))
		w.external.values[bridgeKey] = certs.EncodeCert(must(w.cas[EtcdCA].CrossSign(newCA("of an earlier rotation").Cert)))
		for _, m := range w.machines {
			m.complete(only(EtcdCA))
		}
		cp.refuses(Request{}, faults.CodeUnsafe, "other clients of etcd must trust both")
		w.drive(Request{Force: true})
		w.ends(Finish, finished, EtcdCA)
	})
	simulate(t, "HostsWithoutHactl", "cp", func(w *world, cp *machine) {
		w.moveEtcd(cp)
		cp.complete(only(EtcdCA))
		if got := cp.complete(Request{Goal: Rollback}); got.Outcome != rolledBack {
			w.t.Errorf("the rollback waits: %+v", got)
		}
	})
}
