package verify_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// passed returns a plan with what the check has added to it.
func passed(t *testing.T, v *view.View, steps ...step.Step) *step.Plan {
	t.Helper()
	p := planOf(v, steps)
	if found := verify.Check("", v, p); len(found) > 0 {
		t.Fatalf("refused: %q", describe(found))
	}
	return p
}

func TestLongListOfConsequencesIsCut(t *testing.T) {
	v := healthy(t)
	for i := range 60 {
		v.State.Cluster.Unmatched = append(v.State.Cluster.Unmatched, fmt.Sprint("shop/app-", i))
	}
	if got := passed(t, v).Consequences; len(got) != 51 || got[50] != "and 10 more" {
		t.Errorf("got %d lines, of which the last is %q", len(got), got[len(got)-1])
	}
}

func TestNewHactlIsListed(t *testing.T) {
	for offered, want := range map[string]step.Change{
		"v1.3.0": step.Altered("hactl", "v1.2.0", "v1.3.0"),
		"v1.2.0": step.Altered("hactl", "", "another build of v1.2.0"),
	} {
		v := healthy(t)
		v.State.Hosts["worker-1"].Hactl.Version, v.State.Hosts["worker-1"].Offered.Version = "v1.2.0", offered
		p := passed(t, v, on("worker-1", step.VersionOf(step.ProgramHactl, "")))
		if diff := cmp.Diff([]step.Change{want.On("worker-1")}, p.Changes); diff != "" {
			t.Errorf("%s (-want +got):\n%s", offered, diff)
		}
	}
}

func TestOnlyAMemberCanGetALowerEtcd(t *testing.T) {
	v := healthy(t)
	v.State.Etcd = &health.Etcd{Members: []health.Member{{Name: "cp-1", Address: "10.0.0.11", Version: "3.7.3"}}}
	lower := step.VersionOf(step.ProgramEtcd, "3.6.16")
	want := []string{"etcd goes from 3.7.3 back to 3.6.16 on cp-1"}
	if diff := cmp.Diff(want, passed(t, v, on("cp-1", lower), on("cp-2", lower)).Downgrades); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestLostVolumeIsNamedOnce(t *testing.T) {
	v := healthy(t)
	v.State.Cluster.Drains = map[string]nodeinfo.Drain{"worker-1": {Node: "worker-1", Volumes: []nodeinfo.Volume{{Name: "pv-1", Claim: "shop/db"}}}}
	p := passed(t, v, on("worker-1", step.RemovesNode), on("cp-1", step.RemovesNode.Of("worker-1")))
	if diff := cmp.Diff([]string{"worker-1 has the only copy of the volume pv-1 of the claim shop/db"}, p.DataLoss); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestWorkerGetsNoVersionOfTheControlPlane(t *testing.T) {
	if p := passed(t, healthy(t), on("worker-1", step.VersionOf(step.ProgramAPIServer, "v1.37.1"))); len(p.Changes) > 0 {
		t.Errorf("got %+v", p.Changes)
	}
}

// After an interrupted update, the higher version may be the one that has failed.
func TestLowerFlannelNeedsConsentUnlessItsUpdateHasNotEnded(t *testing.T) {
	for updating, want := range map[bool][]string{false: {"flannel goes from v0.28.11 back to v0.28.1 on cp-1"}, true: nil} {
		v := healthy(t)
		v.State.Cluster.Flannel, v.State.Cluster.FlannelUpdating = "ghcr.io/flannel-io/flannel:v0.28.11", updating
		if diff := cmp.Diff(want, passed(t, v, on("cp-1", step.VersionOf(nodeinfo.Flannel, "v0.28.1"))).Downgrades); diff != "" {
			t.Errorf("updating: %t (-want +got):\n%s", updating, diff)
		}
	}
}
