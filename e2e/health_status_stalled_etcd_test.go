//go:build linux && e2e && soak

package e2e

import (
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/phases/health"
)

// TestSlowStatus pauses etcd, which also stalls the API server, for longer than status waits by
// default.
func TestSlowStatus(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "slowstatus", ControlPlanes: 1})
	cp := lab.Node("cp-1")
	initialized(t, lab)
	network(t, lab)
	waitHealthy(t, cp)
	paused := func(script string) health.Report {
		var r health.Report
		result(t, run(t, cp, "sh", "-c", "pkill -STOP -x etcd; "+script).stdout, &r)
		return r
	}
	if r := paused("hactl status -o json; pkill -CONT -x etcd"); !r.Incomplete || r.Etcd.Answering != 0 {
		t.Errorf("by default: incomplete %v, etcd %+v", r.Incomplete, r.Etcd)
	}
	r := paused("hactl status --timeout 1m -o json & sleep 6; pkill -CONT -x etcd; wait")
	if r.Incomplete || len(r.Nodes.Items) != 1 || r.Etcd.Answering != 1 {
		t.Errorf("with --timeout: incomplete %v, nodes %+v, etcd %+v", r.Incomplete, r.Nodes, r.Etcd)
	}
	if o := hactl(t, cp, "status", "--timeout", "0"); o.code != 2 {
		t.Errorf("--timeout 0: exit code %d\n%s", o.code, o.stderr)
	}
}
