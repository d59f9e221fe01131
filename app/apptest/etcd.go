package apptest

import (
	"context"
	"errors"
	"net/netip"
	"path"
	"testing"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/port/host"
)

const PKIDir = "/etc/kubernetes/pki"

// etcdWorld is an etcd cluster and hosts that run it as a service.
type etcdWorld struct {
	t     *testing.T
	Etcd  *etcdtest.Memory
	start time.Time
}

func NewEtcdWorld(t *testing.T) *etcdWorld {
	w := &etcdWorld{t: t, Etcd: etcdtest.NewMemory("etcd-1", "https://10.0.0.31:2380"), start: time.Now()}
	if err := w.Etcd.Kill("etcd-1"); err != nil { // it is to be started
		t.Fatal(err)
	}
	return w
}

// EtcdMachine is a host with its ports.
type EtcdMachine struct {
	*World
	w       *etcdWorld
	name    string
	address netip.Addr
}

func (w *etcdWorld) Host(name, address string) *EtcdMachine {
	m := &EtcdMachine{World: NewWorld(w.t), w: w, name: name, address: netip.MustParseAddr(address)}
	m.File("/usr/bin/etcd", "", 0o755)
	m.World.Host.Handle("/usr/bin/etcd", func([]string) ([]byte, error) { return []byte("etcd Version: 3.7.0\n"), nil })
	m.World.Host.SetService(etcdmember.UnitName, host.ServiceStatus{})
	m.World.Host.HandleService(etcdmember.UnitName, func(a host.ServiceAction) error {
		if a == host.RestartService {
			peer := "https://" + address + ":2380"
			return errors.Join(w.Etcd.Start(peer, name), w.Etcd.Sync(name))
		}
		return nil
	})
	return m
}

func (m *EtcdMachine) Ports() app.Ports {
	p := m.World.Ports()
	p.Hostname = func() (string, error) { return m.name, nil }
	p.Address = func() (netip.Addr, error) { return m.address, nil }
	p.Addresses = func() ([]netip.Prefix, error) { return []netip.Prefix{netip.PrefixFrom(m.address, 24)}, nil }
	p.Now = func() time.Time { return time.Date(2026, 11, 21, 4, 0, 0, 0, time.UTC).Add(time.Since(m.w.start)) }
	p.DialEtcd = func(ctx context.Context, files host.Files, certDir string, _ []string) (etcd.Cluster, func() error, error) {
		if _, err := files.ReadFile(ctx, path.Join(certDir, "etcd/healthcheck-client.crt")); err != nil {
			return nil, nil, err
		}
		return m.w.Etcd, func() error { return nil }, nil
	}
	p.Programs = []string{"/usr/bin"}
	p.Sync = func(context.Context, string) (time.Duration, error) { return time.Millisecond, nil }
	p.Reach = func(context.Context, string) error { return nil }
	return p
}

const SnapshotServer = `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver}
spec:
  containers:
  - name: kube-apiserver
    image: registry.k8s.io/kube-apiserver:v1.37.1
    command:
    - kube-apiserver
    - --client-ca-file=/etc/kubernetes/pki/ca.crt
    - --encryption-provider-config=/etc/kubernetes/enc/enc.yaml
`
