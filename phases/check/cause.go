package check

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
)

// Cause is a setting or a failure that can break paths. It counts only where one is broken.
type Cause struct {
	// Node is "" for a cause that concerns the whole cluster.
	Node   string `json:"node,omitempty"`
	Breaks []Kind `json:"breaks"`
	What   string `json:"what"`
	Fix    string `json:"fix"`
	// Actions, if there are any, are all of Fix as data. Those without a place are for Node.
	Actions []nodeinfo.Action `json:"actions,omitempty"`
	// Vague marks a cause, such as a firewall, that healthy machines have too.
	Vague bool `json:"vague,omitempty"`
	// Symptom marks one that says what else fails, but not why. Its fix only looks.
	Symptom bool `json:"symptom,omitempty"`
	// Restart names a pod of hactl on Node whose restart ends it.
	Restart string `json:"restart,omitempty"`
	// Thing is the setting of the kernel that it is about, if there is one.
	Thing string `json:"thing,omitempty"`
}

// with returns the cause with these fixes.
func (c Cause) with(list ...nodeinfo.Action) Cause {
	fixes, actions := nodeinfo.Split(list...)
	c.Fix, c.Actions = strings.Join(fixes, "; "), actions
	return c
}

func (c Cause) asSymptom() Cause {
	c.Symptom = true
	return c
}

// explains reports whether the cause is evidence for a fix.
func (c Cause) explains() bool { return !c.Vague && !c.Symptom }

// reportedBy returns a cause as far as a node is believed: it is short, and its one command is for that node.
func (c Cause) reportedBy(node string) Cause {
	c.Node, c.What, c.Fix = node, phases.Foreign(c.What), phases.Foreign(c.Fix)
	if len(c.Actions) == 0 {
		return c
	}
	a := c.Actions[0]
	if a.Command != phases.Foreign(a.Command) { // a part of a command is another command
		return c.with(nodeinfo.Say(c.Fix))
	}
	return c.with(nodeinfo.Action{Text: phases.Foreign(a.Text), Command: a.Command, After: phases.Foreign(a.After), Looks: a.Looks})
}

// fixesOf returns the fixes of the first of some equal causes, for the nodes that agree with it.
func fixesOf(same []Cause) (list []nodeinfo.Action) {
	first := same[0]
	var nodes []string
	for _, c := range same {
		if c.Fix == first.Fix && !slices.Contains(nodes, c.Node) {
			nodes = append(nodes, c.Node)
		}
	}
	slices.Sort(nodes)
	if len(first.Actions) == 0 {
		return []nodeinfo.Action{nodeinfo.Say(first.Fix).Under(listNodes(nodes))}
	}
	for _, a := range first.Actions {
		list = append(list, onNodes(a, nodes).Under(listNodes(nodes)))
	}
	return list
}

// onNodes aims an action without a place at some nodes.
func onNodes(a nodeinfo.Action, nodes []string) nodeinfo.Action {
	hosts := strings.Join(nodes, ",")
	if a.Place == nodeinfo.Here && hosts != "" {
		a.Place, a.Host = nodeinfo.OnHost, hosts
	}
	return a
}
