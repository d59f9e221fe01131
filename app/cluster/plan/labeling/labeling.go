// Package labeling compares the labels and taints of a Node with those that the file gives it. It adds no step.
//
// An entry is one label, written "key=value", or one taint, written "key=value:effect", as kubectl takes them.
package labeling

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/node/drain"
)

// IsTaint reports whether an entry is a taint.
func IsTaint(entry string) bool { return strings.Contains(entry, ":") }

// Key returns what a Node can have only once: a label's key, or a taint's key and effect.
func Key(entry string) string {
	rest, effect, isTaint := strings.Cut(entry, ":")
	key, _, _ := strings.Cut(rest, "=")
	if isTaint {
		return key + ":" + effect
	}
	return key
}

// Find returns the entry of a list that has the same key as the given one, whatever its value.
func Find(list []string, entry string) (found string, exists bool) {
	for _, other := range list {
		if Key(other) == Key(entry) {
			return other, true
		}
	}
	return "", false
}

// Of returns the entries of a Node, in no order.
func Of(n corev1.Node) (entries []string) {
	for key, value := range n.Labels {
		entries = append(entries, key+"="+value)
	}
	for _, t := range n.Spec.Taints {
		entries = append(entries, t.ToString())
	}
	return entries
}

// Edit has the arguments of kubectl label and kubectl taint for one Node: entries to set, and "KEY-" to remove one.
type Edit struct{ Labels, Taints []string }

// Setting returns the edit that sets some entries.
func Setting(entries []string) (e Edit) {
	for _, entry := range entries {
		e.add(entry)
	}
	return e
}

// ForNewNode returns the edit for a Node that has just registered.
func ForNewNode(want spec.Labeling) Edit {
	e := Setting(want.Lasting)
	if want.Balanced {
		e.remove(excludedFromBalancers)
	}
	return e
}

// IsEmpty reports whether an edit changes nothing.
func (e Edit) IsEmpty() bool { return len(e.Labels)+len(e.Taints) == 0 }

func (e *Edit) add(argument string) {
	list := &e.Labels
	if IsTaint(argument) {
		list = &e.Taints
	}
	if !slices.Contains(*list, argument) {
		*list = append(*list, argument)
	}
}

func (e *Edit) remove(entry string) { e.add(Key(entry) + "-") }

// automaticKey matches the keys that a kubelet, a join or a controller sets by itself.
var automaticKey = regexp.MustCompile(`^(` +
	`(beta\.)?kubernetes\.io/(hostname|os|arch)|node-role\.kubernetes\.io/control-plane|` +
	`node\.(cloudprovider\.)?kubernetes\.io/(not-ready|unreachable|unschedulable|[a-z]+-pressure|` +
	`network-unavailable|out-of-service|exclude-from-external-load-balancers|uninitialized|shutdown))$`)

// SetByPeople returns a copy of a Node with only its name, and the labels, taints and cordon that people have
// set. The others come back by themselves when its machine joins again. Found is false if people have set none.
func SetByPeople(old corev1.Node) (n corev1.Node, found bool) {
	n.APIVersion = "v1"
	n.Kind = "Node"
	n.Name = old.Name
	n.Labels = maps.Clone(old.Labels)
	maps.DeleteFunc(n.Labels, func(key, _ string) bool { return automaticKey.MatchString(key) })
	for _, t := range old.Spec.Taints {
		if !automaticKey.MatchString(t.Key) {
			n.Spec.Taints = append(n.Spec.Taints, t)
		}
	}
	n.Spec.Unschedulable = old.Spec.Unschedulable && !drain.Pending(&old)
	return n, len(n.Labels)+len(n.Spec.Taints) > 0 || n.Spec.Unschedulable
}
