package failover

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
)

func TestUsersArgumentsOutlastFastFailover(t *testing.T) {
	own := []config.Arg{{Name: "terminated-pod-gc-threshold", Value: "100"}, period("40s")}
	running := file("fast", own...)
	Add(running)

	imported := *running
	Strip(&imported)
	if diff := cmp.Diff(own, imported.ControllerManager.ExtraArgs); diff != "" {
		t.Errorf("after an import (-want +got):\n%s", diff)
	}

	next := *running
	next.Failover = config.FailoverDefault
	Follow(running, &next)
	if diff := cmp.Diff(own, next.ControllerManager.ExtraArgs); diff != "" {
		t.Errorf("without the field (-want +got):\n%s", diff)
	}
}

func TestImportHasOnlyTheField(t *testing.T) {
	for _, c := range []struct {
		reason      string
		lease, want int32
	}{
		{"hactl's values go", 0, 0},
		{"the user's Lease stays", 16, 16},
	} {
		running := file("fast")
		running.Kubelet.NodeLeaseDurationSeconds = c.lease
		Add(running)
		Strip(running)
		if got := timersOf(running); got != (timers{lease: c.want, dropIn: true}) || len(running.ControllerManager.ExtraArgs) > 0 {
			t.Errorf("%s: got %+v and %v", c.reason, got, running.ControllerManager.ExtraArgs)
		}
	}
}
