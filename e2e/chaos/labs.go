//go:build linux

package main

import (
	"slices"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// A labType says what the machines of a lab start with. No lab suits all kinds of faults:
// bare machines can only download the current release.
type labType int

const (
	preparedLab labType = iota // the current release is installed
	upgradeLab                 // the patch release before it is installed
	bareLab                    // hactl installs the software
)

// labFor returns the type of lab that a fault needs.
func labFor(f fault) labType {
	switch {
	case f.Kind == upgradeKilled || f.Kind == rollbackKilled:
		return upgradeLab
	case slices.ContainsFunc(bareKinds(), func(k kind) bool { return k.name == f.Kind }):
		return bareLab
	}
	return preparedLab
}

// byLab splits faults into lists that each need one type of lab.
func byLab(list []fault) [][]fault {
	lists := make([][]fault, bareLab+1)
	for _, f := range list {
		lists[labFor(f)] = append(lists[labFor(f)], f)
	}
	return slices.DeleteFunc(lists, func(l []fault) bool { return len(l) == 0 })
}

// layout returns the machines of such a lab.
func (t labType) layout() nodes.Options {
	o := nodes.Options{ControlPlanes: len(planes), Workers: len(workers), LoadBalancers: 1, Bare: t == bareLab}
	if t == upgradeLab {
		o.From = build.PatchBefore
	}
	return o
}
