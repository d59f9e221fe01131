package verify_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases/health"
)

// judgement is a plan in a situation, with words of its refusal; "" means that it passes.
type judgement struct {
	situation func(*view.View)
	steps     []step.Step
	want      string
}

func judge(t *testing.T, cases map[string]judgement) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			v := healthy(t)
			if c.situation != nil {
				c.situation(v)
			}
			var lines []string
			for _, found := range verify.Check("", v, planOf(v, c.steps)) {
				lines = append(append(lines, found.Host+": "+found.Fault.Error()), found.Fault.Fixes.Texts()...)
			}
			if got := strings.Join(lines, "\n"); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("got the refusal %q, want %q", got, c.want)
			}
		})
	}
}

func etcdOf(v *view.View) *health.Etcd { return &v.State.Cluster.Status.Etcd }

func TestQuorumInDoubt(t *testing.T) {
	pause := []step.Step{on("cp-2", step.PausesMember)}
	remove := []step.Step{on("cp-2", step.RemovesNode)}
	unlisted := func(v *view.View) { etcdOf(v).Error = "no answer within 2s" }
	silent := func(v *view.View) { etcdOf(v).Members[2].Error = "no answer within 2s" }
	witnessed := func(situation func(*view.View)) func(*view.View) {
		return func(v *view.View) {
			v.State.Witnesses = map[string]health.Etcd{"cp-3": {Members: slices.Clone(etcdOf(v).Members)}}
			situation(v)
		}
	}
	judge(t, map[string]judgement{
		"RemovalBesideADeadMember":  {silent, remove, "cp-2: etcd would lose its quorum without it"},
		"RemovalWithoutAList":       {unlisted, remove, "cp-2: cannot tell whether etcd keeps its quorum without it"},
		"PauseBesideADeadMember":    {silent, pause, "cp-2: etcd would have no quorum while it restarts"},
		"DeadMemberIsNamed":         {silent, pause, "no answer from cp-3\nfirst bring those back"},
		"PauseWithoutAList":         {unlisted, pause, "cp-2: cannot tell whether etcd keeps its quorum while it restarts"},
		"AnotherHostHasTheList":     {witnessed(unlisted), pause, ""},
		"AnotherHostHearsTheMember": {witnessed(silent), pause, ""},
		"SilentMemberServesItsAPIServer": {func(v *view.View) {
			silent(v)
			v.State.Hosts["cp-3"].Etcd.HasData, v.State.Hosts["cp-3"].Etcd.StaticPod = true, true
			v.State.Cluster.Status.APIServers.EtcdMembers = map[string][]string{"cp-3": {"cp-3"}}
		}, pause, "cp-3 may still vote"},
	})
}

// kubespray calls its members etcd1, etcd2 and etcd3, and each API server lists all of them.
func TestTakingOverMembersThatHaveOtherNamesThanTheirHosts(t *testing.T) {
	names := []string{"etcd1", "etcd2", "etcd3"}
	sprayed := func(v *view.View) {
		v.Spec.Cluster.Etcd = config.Etcd{External: &config.ExternalEtcd{}}
		for i, name := range names {
			etcdOf(v).Members[i].Name = name
		}
		v.State.Cluster.Status.APIServers.EtcdMembers = map[string][]string{"cp-1": names, "cp-2": names, "cp-3": names}
	}
	var takeOver []step.Step
	for _, host := range []string{"cp-1", "cp-2", "cp-3"} {
		takeOver = append(takeOver, on(host, step.AddsMember, step.PausesMember))
	}
	judge(t, map[string]judgement{"OneByOne": {sprayed, takeOver, ""}})
}
