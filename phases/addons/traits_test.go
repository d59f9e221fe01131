package addons

import (
	"testing"

	"github.com/hactl/hactl/internal/workflow"
)

func TestEarlierDefaultsOfCoreDNSAreNotChanges(t *testing.T) {
	task, _ := newTask()
	task.Cluster.Version, task.Cluster.Running.CoreDNS = "v1.30.3", "v1.11.1"
	run(t, task)
	task.Cluster.Version = "v1.37.1"
	if r := run(t, task); r.ends["addon/coredns"] != workflow.Unchanged || len(r.warnings) > 0 {
		t.Errorf("with the same image: %+v", r)
	}
	task.Cluster.Running.CoreDNS = ""
	if r := run(t, task); r.ends["addon/coredns"] != workflow.Finished || len(r.warnings) > 0 {
		t.Errorf("with a new image: %+v", r)
	}
	task.Cluster.Version = "v1.36.5"
	if r := run(t, task); r.ends["addon/coredns"] != workflow.Unchanged {
		t.Errorf("with an older default: %+v", r)
	}
}
