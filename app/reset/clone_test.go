package reset

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
)

const etcdManifest = "/etc/kubernetes/manifests/etcd.yaml"

// readdress gives the machine the address 10.0.0.99. Only those other places accept connections that are listed; the
// rest fail with closed.
func (w *resetWorld) readdress(closed error, open ...string) {
	w.change = func(p *app.Ports) {
		p.Addresses = func() ([]netip.Prefix, error) { return []netip.Prefix{netip.MustParsePrefix("10.0.0.99/24")}, nil }
		p.DialTCP = func(_ context.Context, _, address string) (net.Conn, error) {
			if !slices.Contains(open, address) {
				return nil, closed
			}
			conn, _ := net.Pipe()
			return conn, nil
		}
	}
}

// edit replaces a text in etcd's manifest and in the kubelet's flags.
func (w *resetWorld) edit(old, next string) {
	for _, file := range []string{etcdManifest, "/var/lib/kubelet/kubeadm-flags.env"} {
		w.File(file, strings.ReplaceAll(string(w.Read(file)), old, next), 0o600)
	}
}

// ownData gives the machine the data of the first member.
func (w *resetWorld) ownData() {
	members, err := w.etcd.Members(w.T.Context())
	if err != nil {
		w.T.Fatal(err)
	}
	i := slices.IndexFunc(members, func(m etcd.Member) bool { return m.Name == "cp-1" })
	w.File("/var/lib/etcd/member/wal/0.wal", string(etcdtest.LogHead(members[i].ID, etcdtest.MemoryClusterID)), 0o600)
}

func TestResetAtAnotherAddress(t *testing.T) {
	const kubelet, member = "10.0.0.11:10250", "10.0.0.11:2379"
	closed := apptest.RefusedDial()
	cases := map[string]struct {
		before  func(*resetWorld)
		isClone bool
	}{
		"Clone":          {func(w *resetWorld) { w.readdress(closed, kubelet, member) }, true},
		"OnlyKubelet":    {func(w *resetWorld) { w.readdress(closed, kubelet) }, true},
		"OnlyMember":     {func(w *resetWorld) { w.readdress(closed, member) }, true},
		"SlowOriginal":   {func(w *resetWorld) { w.readdress(context.DeadlineExceeded) }, true},
		"NoManifest":     {func(w *resetWorld) { w.ownData(); w.readdress(closed, member); w.Gone(etcdManifest) }, true},
		"EditedByHand":   {func(w *resetWorld) { w.ownData(); w.readdress(closed, member); w.edit("10.0.0.11", "10.0.0.99") }, true},
		"OriginalMoved":  {func(w *resetWorld) { w.ownData(); w.readdress(closed, member); w.edit("10.0.0.11", "10.0.0.10") }, true},
		"Moved":          {func(w *resetWorld) { w.readdress(closed) }, false},
		"MovedAndSilent": {func(w *resetWorld) { w.readdress(context.DeadlineExceeded); _ = w.etcd.Kill("cp-1") }, false},
		"BehindNAT": {func(w *resetWorld) {
			w.readdress(closed, kubelet, member)
			w.edit("listen-peer-urls=https://10.0.0.11", "listen-peer-urls=https://10.0.0.99")
			w.edit("node-ip=10.0.0.11", "node-ip=10.0.0.99")
		}, false},
	}
	alone := resetInput()
	alone.Only = []string{"remove-etcd-member"}
	for name, c := range cases {
		inputs := map[string]Input{"": resetInput()}
		if name == "OnlyMember" || name == "SlowOriginal" {
			inputs["Forced"] = forced()
			inputs["PhaseAlone"] = alone
		}
		for way, in := range inputs {
			t.Run(name+way, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newResetWorld(t)
					c.before(w)
					r, _, err := w.reset(t.Context(), in)
					if err != nil {
						t.Fatal(app.Explain(err))
					}
					var text strings.Builder
					if err := r.Text(&text); err != nil {
						t.Fatal(err)
					}
					memberStays := slices.Contains(w.members(), "cp-1")
					saysSo := strings.Contains(text.String(), "looks like a clone")
					advisesRemoval := strings.Contains(text.String(), "node remove")
					if memberStays != c.isClone || saysSo != c.isClone || advisesRemoval == c.isClone {
						t.Errorf("the members are %v, and the reset says:\n%s", w.members(), &text)
					}
				})
			})
		}
	}
}
