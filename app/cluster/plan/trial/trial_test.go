package trial_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/trial"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/machine/trynetwork"
)

// ordersFor returns those for an example with five workers and ports of the user's. Only the named hosts are new,
// or else all.
func ordersFor(t *testing.T, example string, added ...string) (*view.View, map[string]*trynetwork.Order) {
	t.Helper()
	file, err := os.ReadFile("../../../../docs/examples/" + example + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	for i := 2; i <= 5; i++ {
		file = fmt.Appendf(file, "- {name: worker-%d, address: 10.0.0.2%d}\n", i, i)
	}
	s, err := spec.Load("cluster.yaml", ".", append(file, "ports: [179/tcp, 4789/udp]\n"...))
	if err != nil {
		t.Fatal(err)
	}
	isNew := func(h spec.Host) bool { return len(added) == 0 || slices.Contains(added, h.Name) }
	state := &view.State{Hosts: map[string]*view.HostState{}}
	for _, h := range s.Hosts {
		f := &view.HostState{Facts: nodeinfo.Facts{Role: nodeinfo.None}}
		switch {
		case isNew(h):
		case h.Role == spec.LoadBalancer:
			f.LoadBalancer = nodeinfo.LoadBalancer{Installed: true, Running: true}
		default:
			f.Role = nodeinfo.Role(h.Role)
		}
		state.Hosts[h.Name] = f
	}
	v := view.New(s, state, view.Converge, view.Consent{})
	return v, trial.Orders(v, s.Hosts, isNew)
}

// peersOf returns the sorted names of the hosts to which an order sends.
func peersOf(v *view.View, o *trynetwork.Order) (names []string) {
	for _, p := range o.Peers {
		names = append(names, v.Spec.Hosts[slices.IndexFunc(v.Spec.Hosts, func(h spec.Host) bool { return h.Address == p.Address })].Name)
	}
	return slices.Sorted(slices.Values(names))
}

// The table of ports in docs/requirements.md has the expectations.
func TestEachPortOfTheManualIsTried(t *testing.T) {
	type openings = []firewall.Opening
	ofPods := openings{"4789/udp", firewall.Flannel}
	for _, c := range []struct {
		example, from, to string
		tcp               []uint16
		other             openings
	}{
		{"stacked", "cp-1", "cp-2", []uint16{179, 2379, 2380, 6443, 10250, 16443}, append(openings{firewall.VRRP}, ofPods...)},
		{"stacked", "cp-1", "worker-1", []uint16{179, 10250}, ofPods},
		{"stacked", "worker-1", "cp-1", []uint16{179, 6443, 16443}, ofPods},
		{"stacked", "worker-1", "worker-2", []uint16{179}, ofPods},
		{"external-etcd", "cp-1", "cp-2", []uint16{179, 6443, 10250}, ofPods},
		{"external-etcd", "cp-1", "etcd-1", []uint16{2379}, nil},
		{"external-etcd", "etcd-1", "etcd-2", []uint16{2379, 2380}, nil},
		{"external-etcd", "lb-1", "cp-1", []uint16{6443}, nil},
		{"external-etcd", "lb-1", "lb-2", nil, openings{firewall.VRRP}},
		{"external-etcd", "worker-1", "lb-1", []uint16{6443}, nil},
	} {
		v, orders := ordersFor(t, c.example)
		peers := orders[c.from].Peers
		i := slices.IndexFunc(peers, func(p trynetwork.Peer) bool { return p.Address == v.HostNamed(c.to).Address })
		if i < 0 {
			t.Errorf("%s: %s sends nothing to %s", c.example, c.from, c.to)
			continue
		}
		if got := peers[i]; !slices.Equal(got.TCP, c.tcp) || !slices.Equal(slices.Sorted(slices.Values(got.Send)), slices.Sorted(slices.Values(c.other))) {
			t.Errorf("%s: %s sends %v and %v to %s, want %v and %v", c.example, c.from, got.TCP, got.Send, c.to, c.tcp, c.other)
		}
	}
}

func TestHostTriesOnlyThePeersThatMatter(t *testing.T) {
	for _, c := range []struct {
		reason, host, want string
		added              []string
	}{
		{"of the workers, only its neighbors", "worker-3", "cp-1 cp-2 cp-3 lb-1 lb-2 worker-2 worker-4", nil},
		{"etcd opens no connection to other roles", "etcd-1", "etcd-2 etcd-3", nil},
		{"a running host tries only the new one", "cp-1", "worker-3", []string{"worker-3"}},
	} {
		v, orders := ordersFor(t, "external-etcd", c.added...)
		if got := strings.Join(peersOf(v, orders[c.host]), " "); got != c.want {
			t.Errorf("%s: %s sends to %s, want %s", c.reason, c.host, got, c.want)
		}
	}
}

func TestOnlyANewHostListensForTheTrial(t *testing.T) {
	_, orders := ordersFor(t, "stacked", "worker-3")
	if got := orders["worker-3"].Listen; !slices.Equal(got, []uint16{179, 10250}) {
		t.Errorf("the new worker listens on %v", got)
	}
	if got := orders["cp-1"].Listen; len(got) > 0 {
		t.Errorf("a control plane listens on %v, which its components have", got)
	}
}

func TestVirtualAddressMustBeFreeOnlyAtFirst(t *testing.T) {
	_, orders := ordersFor(t, "external-etcd")
	if got := orders["lb-1"].Free.String(); got != "10.0.0.100" {
		t.Errorf("a new cluster tries %s", got)
	}
	_, orders = ordersFor(t, "external-etcd", "lb-1")
	if got := orders["lb-1"].Free; got.IsValid() {
		t.Errorf("it tries %s, which lb-2 may hold", got)
	}
}
