package check

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/textfile"
)

// Cause is a setting or a failure that can break paths. It counts only where one is broken.
type Cause struct {
	// Node is "" for a cause that concerns the whole cluster.
	Node   string `json:"node,omitempty"`
	Breaks []Kind `json:"breaks"`
	What   string `json:"what"`
	// Fix has words, or commands. Those without a place are for Node.
	Fix Steps `json:"fix"`
	// Vague marks a cause, such as a firewall, that healthy machines have too.
	Vague bool `json:"vague,omitempty"`
	// Symptom marks one that says what else fails, but not why. Its fix only looks.
	Symptom bool `json:"symptom,omitempty"`
	// Restart names a pod of hactl on Node whose restart ends it.
	Restart string `json:"restart,omitempty"`
	// Thing is the setting of the kernel that it is about, if there is one.
	Thing string `json:"thing,omitempty"`
}

// Steps are the fixes of a cause, which JSON has in one line.
type Steps []nodeinfo.Action

func say(text string) Steps { return Steps{nodeinfo.Say(text)} }

// String returns that line.
func (s Steps) String() string { return strings.Join(nodeinfo.Fixes(s).Texts(), "; ") }

// MarshalText returns that line.
func (s Steps) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads that line, as one fix without a command.
func (s *Steps) UnmarshalText(text []byte) error {
	*s = nil
	if len(text) > 0 {
		*s = say(string(text))
	}
	return nil
}

// MarshalJSON derives the fields "fix" and "actions" from Fix.
func (c Cause) MarshalJSON() ([]byte, error) {
	type fields Cause
	return nodeinfo.EncodeFixes(fields(c), "fix", nodeinfo.Fixes(c.Fix))
}

// UnmarshalJSON is the reverse of MarshalJSON. The actions, if there are any, are all of the fix.
func (c *Cause) UnmarshalJSON(data []byte) error {
	type fields Cause
	wire := struct {
		*fields
		Actions []nodeinfo.Action
	}{fields: (*fields)(c)}
	err := json.Unmarshal(data, &wire)
	if len(wire.Actions) > 0 {
		c.Fix = wire.Actions
	}
	return err
}

// with returns the cause with these fixes.
func (c Cause) with(list ...nodeinfo.Action) Cause {
	c.Fix = Steps(nodeinfo.Offer(list...))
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
	c.Node, c.What = node, textfile.Foreign(c.What)
	if len(c.Fix) == 0 {
		return c
	}
	a := c.Fix[0]
	if a.Command != textfile.Foreign(a.Command) { // a part of a command is another command
		return c.with(nodeinfo.Say(textfile.Foreign(c.Fix.String())))
	}
	return c.with(nodeinfo.Action{Text: textfile.Foreign(a.Text), Command: a.Command, After: textfile.Foreign(a.After), Looks: a.Looks})
}

// fixesOf returns the fixes of the first of some equal causes, for the nodes that agree with it.
func fixesOf(same []Cause) (list []nodeinfo.Action) {
	first := same[0]
	var nodes []string
	for _, c := range same {
		if c.Fix.String() == first.Fix.String() && !slices.Contains(nodes, c.Node) {
			nodes = append(nodes, c.Node)
		}
	}
	slices.Sort(nodes)
	if len(first.Fix) == 0 {
		return []nodeinfo.Action{nodeinfo.Say(listNodes(nodes))}
	}
	for _, a := range first.Fix {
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
