package plan

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/phases/health"
)

func TestAdmitsBeside(t *testing.T) {
	up := func(n int, version string) []health.Member {
		return slices.Repeat([]health.Member{{Role: health.Follower, Version: version}}, n)
	}
	dead := health.Member{Error: "no answer"}
	for name, c := range map[string]struct {
		up, down []health.Member
		want     bool
	}{
		"ThreeOfFour":    {up(3, "3.7.0"), []health.Member{dead}, true},
		"FourOfSix":      {up(4, "3.8.1"), []health.Member{dead, dead}, true},
		"TwoOfThree":     {up(2, "3.7.0"), []health.Member{dead}, false},
		"ThreeOfFive":    {up(3, "3.7.0"), []health.Member{dead, dead}, false},
		"OneOlderMember": {append(up(2, "3.7.0"), up(1, "3.6.8")...), []health.Member{dead}, false},
		"UnknownVersion": {up(3, ""), []health.Member{dead}, false},
		"DeadLearner":    {up(3, "3.7.0"), []health.Member{{Role: health.Learner, Error: "no answer"}}, false},
	} {
		if got := admitsBeside(c.up, c.down); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestHostOfAMember(t *testing.T) {
	var h spec.Host
	h.Name = "cp-1"
	h.Address = netip.MustParseAddr("10.0.0.11")
	r := &repairer{builder: &builder{View: &view.View{Spec: &spec.Spec{Hosts: []spec.Host{h}}}}}
	for name, c := range map[string]struct {
		member health.Member
		want   string
	}{
		"NamedByAnotherInstaller": {member: health.Member{Name: "etcd1", Address: "10.0.0.11"}, want: "cp-1"},
		"InItsOwnNetwork":         {member: health.Member{Name: "cp-1", Address: "10.9.0.11"}, want: "cp-1"},
		"NotInTheFile":            {member: health.Member{Name: "cp-2", Address: "10.0.0.12"}},
	} {
		if got := r.hostOf(c.member).Name; got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
