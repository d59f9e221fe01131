package check

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/hactl/hactl/internal/port/network"
)

// filteredNetwork answers in one way at the port that the policy allows, and in another at the denied ones.
type filteredNetwork struct {
	Network
	allowed, denied error
}

func (n filteredNetwork) Knock(context.Context, netip.Addr) error       { return n.allowed }
func (n filteredNetwork) KnockAt(context.Context, netip.AddrPort) error { return n.denied }

func TestEachDirectionHasItsOwnPolicy(t *testing.T) {
	for _, o := range (&Setup{ID: newID()}).policies(&batchv1.Job{}) {
		if types := o.(*networkingv1.NetworkPolicy).Spec.PolicyTypes; len(types) != 1 {
			t.Errorf("%s is for %s", o.GetName(), types)
		}
	}
}

func TestDeniedPath(t *testing.T) {
	for name, c := range map[string]struct {
		network filteredNetwork
		want    State
	}{
		"Rejected":      {filteredNetwork{denied: network.ErrRejected}, Works},
		"Open":          {filteredNetwork{}, Broken},
		"Lost":          {filteredNetwork{denied: network.ErrNoAnswer}, Unchecked},
		"AllIsRejected": {filteredNetwork{allowed: network.ErrRejected, denied: network.ErrRejected}, Unchecked},
	} {
		synctest.Test(t, func(t *testing.T) {
			addresses := []netip.Addr{netip.MustParseAddr("10.0.0.1")}
			s := Setup{
				Nodes:  []string{"a", "b"},
				Pods:   []Target{{Node: "a", Addresses: addresses}, {Node: "b", Addresses: addresses}, {Node: "offline", Addresses: addresses}},
				Denial: &Denial{Hosts: map[string][]netip.Addr{"a": addresses, "b": addresses}},
			}
			p := &prober{Task: &Task{Node: "a", Setup: s}, pod: c.network}
			r := Judge(s, map[string]Observation{"a": {Paths: tryAll(t.Context(), time.Minute, p.toDenied())}})
			paths := slices.DeleteFunc(r.Paths, func(p Path) bool { return p.Kind != Policy })
			if len(paths) != 2 || len(inState(paths, c.want)) != 2 || r.Works == (c.want == Broken) {
				t.Errorf("%s: got %+v, want two that are %s", name, paths, c.want)
			}
		})
	}
}
