package execute

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/running"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
)

// These limits keep a node that stalls from holding up a recovery. Ending pods takes up to a minute of grace.
const (
	listLimit = 30 * time.Second
	endLimit  = 4 * time.Minute
)

// census is what a recovery knows of the pods in the chosen data, and of those on the nodes.
type census struct {
	mu   sync.Mutex
	data running.Data
	// listed has the pods of each node whose latest ListPods has succeeded.
	listed map[string][]running.Pod
	// held are the nodes whose kubelets may have been stopped.
	held []string
}

// differs and hasStrays are the conditions IfDiffers and IfStrays. The caller holds the lock.
func (c *census) differs(node string) bool {
	pods, isListed := c.listed[node]
	return !isListed || !c.data.HasNode(node) || len(c.data.Strays(node, pods)) > 0 || slices.Contains(c.held, node)
}

func (c *census) hasStrays(node string) bool {
	pods, isListed := c.listed[node]
	return isListed && (!c.data.HasNode(node) || len(applications(c.data.Strays(node, pods))) > 0)
}

// holds reports whether a condition about pods holds for a node.
func (c *census) holds(condition step.Condition, node string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch condition {
	case step.IfDiffers:
		return c.differs(node)
	case step.IfStrays:
		return c.hasStrays(node)
	case step.IfHeld:
		return slices.Contains(c.held, node)
	}
	return slices.ContainsFunc(slices.Collect(maps.Keys(c.listed)), c.hasStrays)
}

func (c *census) lacksNode(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.data.HasNode(name)
}

// applications returns the pods that a recovery may end.
func applications(pods []running.Pod) []running.Pod {
	return slices.DeleteFunc(slices.Clone(pods), running.Pod.ServesOthers)
}

// isAboutPods reports whether a step lists or ends pods. That needs only the runtime, whatever else has failed on its host.
func isAboutPods(s step.Step) bool {
	return s.Action == step.ListPods || s.Action == step.EndPods || s.Action == step.EndStrays
}

// survey runs a step whose result says where the chosen data has its pods.
func (x *executor) survey(ctx context.Context, s step.Step) error {
	out, err := x.command(ctx, s)
	if err != nil {
		return err
	}
	var result struct{ Inventory *nodeinfo.Inventory }
	if err := json.Unmarshal(out, &result); err != nil || result.Inventory == nil {
		return errors.Join(errors.New("its result does not list the pods in the data"), err)
	}
	x.census.mu.Lock()
	defer x.census.mu.Unlock()
	x.census.data.Add(*result.Inventory)
	if n := len(result.Inventory.Unreadable); n > 0 {
		note := fmt.Sprintf("%s cannot decrypt or decode %d pods of the chosen data; "+
			"those of them that no Deployment, DaemonSet or Job has made are stopped, and start again where the data has them", s.Host, n)
		x.fleet.Notify(fleet.Event{Kind: workflow.Warning, Host: s.Host, Reason: note})
		step.AddCaveat(x.plan, note)
	}
	return nil
}

// listPods notes which pods a node runs.
func (x *executor) listPods(ctx context.Context, s step.Step) error {
	ctx, cancel := context.WithTimeoutCause(ctx, listLimit, fmt.Errorf("its runtime has not answered within %s", listLimit))
	defer cancel()
	var pods []running.Pod
	out, err := x.fleet.Session(s.Host).Query(ctx, fleet.Call{Argv: s.Command})
	if err == nil {
		pods, err = running.Parse(out)
	}
	c := &x.census
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		delete(c.listed, s.Host)
		return err
	}
	if c.listed == nil {
		c.listed = map[string][]running.Pod{}
	}
	c.listed[s.Host] = pods
	return nil
}

// endPods runs a step with two lines of sandboxes as its input: those that are to end, and those that are to be removed
// because their addresses come from a Node that the data lacks.
func (x *executor) endPods(ctx context.Context, s step.Step) error {
	ctx, cancel := context.WithTimeoutCause(ctx, endLimit, fmt.Errorf("they have not ended within %s", endLimit))
	defer cancel()
	s.Input = x.census.beginToEnd(s)
	_, err := x.command(ctx, s)
	return err
}

func (c *census) beginToEnd(s step.Step) (input []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = append(c.held, s.Host)
	ending := c.listed[s.Host]
	var removed []running.Pod
	if s.Action == step.EndStrays {
		ending = c.data.Strays(s.Host, ending)
		if !c.data.HasNode(s.Host) {
			removed = ending
		}
	}
	return []byte(sandboxes(applications(ending)) + "\n" + sandboxes(removed) + "\n")
}

func sandboxes(pods []running.Pod) string {
	var ids []string
	for _, p := range pods {
		ids = append(ids, p.ID)
	}
	return strings.Join(ids, " ")
}

// due returns the tasks whose conditions hold.
func (x *executor) due(tasks []step.Task) []step.Task {
	return slices.DeleteFunc(slices.Clone(tasks), func(t step.Task) bool {
		switch t.If {
		case step.Always:
			return false
		case step.IfNew:
			return !slices.Contains(x.newNodes, t.Host)
		case step.IfWrongRole:
			return !x.hasWrongRole(t)
		}
		return !x.census.holds(t.If, t.Host)
	})
}
