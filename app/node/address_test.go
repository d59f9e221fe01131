package node

import (
	"context"
	"crypto/tls"
	"errors"
	"net/netip"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

const (
	oldAddress, newAddress = "10.0.0.11", "10.0.0.17"
	serverManifest         = config.ManifestsDir + "/kube-apiserver.yaml"
)

// moved is an edited control plane, and the endpoint, whose machine has a new address.
type moved struct {
	*apptest.World
	app  *app.App
	etcd *etcdtest.Memory
}

func newMoved(t *testing.T) *moved {
	w := &moved{World: apptest.NewWorld(t), etcd: etcdtest.NewMemory("cp-1", etcd.PeerURL(oldAddress))}
	in := apptest.Input()
	in.Config.Cluster.ControlPlaneEndpoint.Host = oldAddress
	in.Config.Cluster.APIServerSANs = []string{"api.example.com"}
	in.Config.Node.KubeletArgs = []config.Arg{{Name: "node-ip", Value: oldAddress}}
	w.Must(in)
	w.File(serverManifest, "# edited\n"+string(w.Read(serverManifest)), 0o600)
	r, _ := w.etcd.Health(t.Context())
	w.File("/var/lib/etcd/member/wal/0.wal", string(etcdtest.LogHead(r.Members[0].ID, r.ClusterID)), 0o600)
	lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: corev1.NamespaceNodeLease, Name: "cp-1"}}
	lease.Spec.RenewTime = &metav1.MicroTime{Time: w.Now().Add(time.Hour)}
	if err := w.API.Set(lease); err != nil {
		t.Fatal(err)
	}
	w.app = &app.App{Ports: w.Ports()}
	w.has(newAddress)
	w.app.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
		return w.etcd, func() error { return nil }, nil
	}
	w.app.EtcdPresence = func(ctx context.Context, _ host.Files, _, _ string) ([]etcd.Member, []etcd.Member, error) {
		all, err := w.etcd.Members(ctx)
		return all, all, err
	}
	w.app.UpdateEtcdMember = func(_ context.Context, _ host.Files, _ string, _ []string, m etcd.Member) error {
		w.etcd = etcdtest.NewMemory("cp-1", m.PeerURLs[0])
		return nil
	}
	return w
}

func (w *moved) has(addresses ...string) {
	w.app.Addresses = func() (list []netip.Prefix, _ error) {
		for _, a := range addresses {
			list = append(list, netip.MustParsePrefix(a+"/24"))
		}
		return list, nil
	}
}

func (w *moved) set(to string) (*AddressResult, error) {
	return SetAddress(w.T.Context(), w.app, AddressInput{To: netip.MustParseAddr(to)}, apptest.Silent)
}

// verify checks that only the backup has the old address, and that nothing else has changed.
func (w *moved) verify(before map[string]string, r *AddressResult) {
	t, after := w.T, w.Snapshot()
	for file, was := range before {
		if strings.HasPrefix(file, "/") && path.Ext(file) != ".crt" && after[file] != strings.ReplaceAll(was, oldAddress, r.To) {
			t.Errorf("%s: %s", file, cmp.Diff(was, after[file]))
		}
	}
	for _, file := range r.Files {
		if !strings.HasSuffix(before[file], " "+string(w.Read(r.Backup+file))) {
			t.Errorf("the backup lacks the original of %s", file)
		}
	}
	for name, kept := range map[string]string{"apiserver": "api.example.com", "etcd/server": "localhost", "etcd/peer": "cp-1"} {
		base := path.Join(config.DefaultCertsDir, name)
		pair, err := tls.X509KeyPair(w.Read(base+".crt"), w.Read(base+".key"))
		if c := pair.Leaf; err != nil || errors.Join(c.VerifyHostname(r.To), c.VerifyHostname(kept)) != nil || c.VerifyHostname(oldAddress) == nil {
			t.Errorf("%s has the wrong names or key: %v", name, err)
		}
	}
	list := &corev1.ConfigMapList{}
	if err := w.API.List(t.Context(), list, "", ""); err != nil || strings.Contains(list.String(), oldAddress) || len(r.ConfigMaps) != 3 {
		t.Errorf("only these ConfigMaps were changed: %v, %v", r.ConfigMaps, err)
	}
	if members, _ := w.etcd.Members(t.Context()); !members[0].HasPeer(etcd.PeerURL(r.To)) {
		t.Errorf("etcd lists %v", members)
	}
	if kubelet, _ := w.Host.Services().Status(t.Context(), config.KubeletUnit); !kubelet.Active {
		t.Error("the kubelet is stopped")
	}
}

// TestSetAddressKilled kills a run at each of its changes. Every other time, the machine moves
// once more before the next run.
func TestSetAddressKilled(t *testing.T) {
	step := int64(1)
	if testing.Short() {
		step = 5
	}
	for fuse, killed := int64(1), true; killed && !t.Failed(); fuse += step {
		synctest.Test(t, func(t *testing.T) {
			w := newMoved(t)
			before := w.Snapshot()
			w.Fuse.Store(fuse)
			w.Dead.Store(true)
			r, err := w.set(newAddress)
			w.Dead.Store(false)
			w.Fuse.Store(0)
			if killed = errors.Is(err, apptest.ErrFuse); killed {
				to := []string{newAddress, "10.0.0.18"}[fuse%2]
				w.has(to)
				r, err = w.set(to)
			}
			if err != nil {
				t.Fatalf("after a kill at change %d: %v", fuse, err)
			}
			w.verify(before, r)
			changes := w.Changes.Load()
			if _, err := w.set(r.To); err != nil || w.Changes.Load() != changes {
				t.Errorf("a finished change was repeated: %v", err)
			}
		})
	}
}

func TestSetAddressChangesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*moved, *AddressInput)
		want    faults.Code
	}{
		"DryRun":      {func(_ *moved, in *AddressInput) { in.DryRun = true }, 0},
		"Loopback":    {func(_ *moved, in *AddressInput) { in.To = netip.IPv6Loopback() }, faults.CodeUsage},
		"NotOwn":      {func(w *moved, _ *AddressInput) { w.has("10.0.0.18") }, faults.CodeUsage},
		"StillHasOld": {func(w *moved, _ *AddressInput) { w.has(oldAddress, newAddress) }, faults.CodeUnsafe},
		"ExternalCA":  {func(w *moved, _ *AddressInput) { w.Gone(config.DefaultCertsDir + "/etcd/ca.key") }, faults.CodePreflight},
		"NoData":      {func(w *moved, _ *AddressInput) { w.Gone("/var/lib/etcd/member/wal/0.wal") }, faults.CodeUnsafe},
		"Renamed": {func(w *moved, _ *AddressInput) {
			w.File("/etc/default/kubelet", "KUBELET_EXTRA_ARGS=--hostname-override=other", 0o644)
		}, faults.CodePreflight},
		"StaleDNS": {func(w *moved, _ *AddressInput) {
			w.File(apptest.KubeletConf, strings.ReplaceAll(string(w.Read(apptest.KubeletConf)), oldAddress, "api.example.com"), 0o600)
			w.app.Resolve = func(context.Context, string) ([]netip.Addr, error) {
				return []netip.Addr{netip.MustParseAddr(oldAddress)}, nil
			}
		}, faults.CodePreflight},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, in := newMoved(t), AddressInput{To: netip.MustParseAddr(newAddress)}
			c.prepare(w, &in)
			changes := w.Changes.Load()
			r, err := SetAddress(t.Context(), w.app, in, apptest.Silent)
			if err != nil && app.Explain(err).Code != c.want || err == nil && (c.want != 0 || !slices.Contains(r.Files, serverManifest)) {
				t.Errorf("%s: got %+v, %v, want exit code %d", name, r, err, c.want)
			}
			if w.Changes.Load() != changes {
				t.Errorf("%s: the node was changed", name)
			}
		})
	}
}

// Only keys that are half replaced stop a change of address: it would reissue a certificate for the wrong key.
func TestSetAddressDuringRotation(t *testing.T) {
	const state = config.DefaultCertsDir + "/rotation.json"
	synctest.Test(t, func(t *testing.T) {
		w := newMoved(t)
		w.File(state, `{"stage": "sign", "secrets": {}, "redo": [{}]}`, 0o600)
		before := w.Snapshot()
		if _, err := w.set(newAddress); err == nil || app.Explain(err).Code != faults.CodeUnsafe || !cmp.Equal(before, w.Snapshot()) {
			t.Errorf("got %v, want a refusal without a change", err)
		}
		w.File(state, `{"stage": "sign", "secrets": {}}`, 0o600)
		if _, err := w.set(newAddress); err != nil {
			t.Error(app.Explain(err))
		}
	})
}
