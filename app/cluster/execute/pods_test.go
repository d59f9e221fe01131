package execute

import (
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/running"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// The addresses of such pods come from a range that the data may give to another Node.
func TestOnlyANodeThatTheDataLacksLosesItsSandboxes(t *testing.T) {
	pods := []running.Pod{{ID: "stray"}}
	c := &census{listed: map[string][]running.Pod{"known": pods, "newer": pods}}
	c.data.Add(nodeinfo.Inventory{Nodes: map[string][]string{"known": {}}})
	for node, want := range map[string]string{"known": "stray\n\n", "newer": "stray\nstray\n"} {
		if got := string(c.beginToEnd(step.Step{Host: node, Action: step.EndStrays})); got != want {
			t.Errorf("%s ends and removes %q, want %q", node, got, want)
		}
	}
}
