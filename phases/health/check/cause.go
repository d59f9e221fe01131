package check

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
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
type Steps []faults.Action

func say(text string) Steps { return Steps{faults.Say(text)} }

// String returns that line.
func (s Steps) String() string { return strings.Join(faults.Fixes(s).Texts(), "; ") }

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
	return faults.EncodeFixes(fields(c), "fix", faults.Fixes(c.Fix))
}

// UnmarshalJSON is the reverse of MarshalJSON. The actions, if there are any, are all of the fix.
func (c *Cause) UnmarshalJSON(data []byte) error {
	type fields Cause
	wire := struct {
		*fields
		Actions []faults.Action
	}{fields: (*fields)(c)}
	err := json.Unmarshal(data, &wire)
	if len(wire.Actions) > 0 {
		c.Fix = wire.Actions
	}
	return err
}

// with returns the cause with these fixes.
func (c Cause) with(list ...faults.Action) Cause {
	c.Fix = Steps(faults.Offer(list...))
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
		return c.with(faults.Say(textfile.Foreign(c.Fix.String())))
	}
	return c.with(faults.Action{Text: textfile.Foreign(a.Text), Command: a.Command, After: textfile.Foreign(a.After), Looks: a.Looks})
}

// fixesOf returns the fixes of the first of some equal causes, for the nodes that agree with it.
func fixesOf(same []Cause) (list []faults.Action) {
	first := same[0]
	var nodes []string
	for _, c := range same {
		if c.Fix.String() == first.Fix.String() && !slices.Contains(nodes, c.Node) {
			nodes = append(nodes, c.Node)
		}
	}
	slices.Sort(nodes)
	if len(first.Fix) == 0 {
		return []faults.Action{faults.Say(listNodes(nodes))}
	}
	for _, a := range first.Fix {
		list = append(list, onNodes(a, nodes).Under(listNodes(nodes)))
	}
	return list
}

// onNodes aims an action without a place at some nodes.
func onNodes(a faults.Action, nodes []string) faults.Action {
	hosts := strings.Join(nodes, ",")
	if a.Place == faults.Here && hosts != "" {
		a.Place, a.Host = faults.OnHost, hosts
	}
	return a
}
