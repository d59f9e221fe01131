package prepare

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/node/drain/draintest"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
)

func TestRollbackDrainsForAnotherMinorVersion(t *testing.T) {
	cases := map[string]struct {
		version     string
		deadWebhook bool
		evictions   int
	}{
		"Patch":   {version: "v1.5.3"},
		"Minor":   {version: "v1.6.0", evictions: 1},
		"Refused": {version: "v1.6.0", deadWebhook: true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := updatableMachine(t)
				m.put(runcFile, "runc 1.5.2")
				m.publish(runc("v1.6.0", m.task.Arch), "runc 1.6.0")
				if err := m.update(c.version); err != nil {
					t.Fatal(err)
				}
				nodes := draintest.FixedNodes{{Name: "w-1"}, {Name: "w-2"}}
				cluster := &draintest.Cluster{Lock: &sync.Mutex{}, Nodes: nodes, Apps: []*draintest.App{{Name: "web", Replicas: 2}}}
				cluster.Settle()
				cluster.DeadWebhook, m.task.Versions = c.deadWebhook, nodeinfo.Versions{}
				u := &Update{Task: &m.task, Rollback: true, Node: &drain.Node{API: draintest.API{Cluster: cluster}, Name: "w-1", Limit: time.Minute}}
				if err := workflow.Run(t.Context(), UpdatePhases(), u, workflow.Options{}); err != nil {
					t.Fatal(err)
				}
				m.hasRunc("runc 1.5.2")
				if len(cluster.Evictions) != c.evictions || nodes[0].Cordoned {
					t.Errorf("evicted %q; cordoned is %v", cluster.Evictions, nodes[0].Cordoned)
				}
			})
		})
	}
}
