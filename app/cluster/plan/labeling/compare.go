package labeling

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/spec"
)

// excludedFromBalancers is the label that a control plane gets when it joins.
const excludedFromBalancers = corev1.LabelNodeExcludeBalancers + "="

// Comparison has the three states of a Node's labels and taints. Only what an earlier file has given the Node
// is ever removed, so that the entries of other people and tools stay.
type Comparison struct {
	// Has are the Node's entries.
	Has []string
	// Old is what the file gave it in the last run, and Want what the file gives it now.
	Old, Want spec.Labeling

	IsControlPlane bool
	// RegistersTainted says that the host would get spec.PlaneTaint if it joined now.
	RegistersTainted bool
}

// Edit returns what makes the Node match the file.
func (c Comparison) Edit() Edit {
	e := Setting(c.Missing())
	stay := slices.Concat(c.toSet(), c.Want.Initial)
	for _, entry := range c.toRemove() {
		_, keyStays := Find(stay, entry)
		// One whose value someone else has changed is no longer the file's.
		if slices.Contains(c.Has, entry) && !keyStays {
			e.remove(entry)
		}
	}
	return e
}

// Missing returns the entries that Edit sets: the Node lacks them, or has another value.
func (c Comparison) Missing() []string {
	return slices.DeleteFunc(c.toSet(), func(entry string) bool { return slices.Contains(c.Has, entry) })
}

// toSet returns the entries that the Node must have after this run.
func (c Comparison) toSet() []string {
	entries := slices.Clone(c.Want.Lasting)
	for _, entry := range c.Want.Initial {
		if !slices.Contains(c.Old.Initial, entry) { // it is set only once
			entries = append(entries, entry)
		}
	}
	if c.planeTaint() == setTaint {
		entries = append(entries, spec.PlaneTaint)
	}
	if c.Old.Balanced && !c.Want.RunsPods {
		entries = append(entries, excludedFromBalancers)
	}
	return entries
}

// toRemove returns the entries that go, unless the file still has their keys.
func (c Comparison) toRemove() []string {
	entries := slices.Concat(c.Old.Lasting, c.Old.Initial)
	if c.planeTaint() == removeTaint {
		entries = append(entries, spec.PlaneTaint)
	}
	if c.Want.Balanced && !c.Old.Balanced {
		entries = append(entries, excludedFromBalancers)
	}
	return entries
}

// taintChange is what becomes of spec.PlaneTaint, which keeps ordinary pods off a control plane.
type taintChange int

const (
	leaveTaint taintChange = iota
	setTaint
	removeTaint
)

// planeTaint follows a file that lets control planes run pods in every run. Any other file counts only when it
// says something new, because people may have removed the taint by hand.
func (c Comparison) planeTaint() taintChange {
	before := ruleOf(c.Old)
	now := ruleOf(c.Want)
	switch {
	case !c.IsControlPlane:
		return leaveTaint
	case now == runsPods:
		return removeTaint
	case now == before:
		return leaveTaint
	case before == saysNothing && !c.RegistersTainted: // the file's first list of taints lacks it
		return removeTaint
	case before != saysNothing && c.RegistersTainted:
		return setTaint
	}
	return leaveTaint
}

// planeRule is what a file says about spec.PlaneTaint.
type planeRule int

const (
	saysNothing planeRule = iota
	asListed              // the Node has the taint if it would register with it
	runsPods              // the Node must not have the taint
)

func ruleOf(given spec.Labeling) planeRule {
	switch {
	case given.RunsPods:
		return runsPods
	case given.Decides:
		return asListed
	}
	return saysNothing
}
