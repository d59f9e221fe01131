//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/hactl/hactl/e2e/machine"
	"github.com/hactl/hactl/e2e/nodes"
)

// A tool is one of the compared tools.
type tool string

const (
	hactl   tool = "hactl"
	kubeadm tool = "kubeadm"
	// baseline is an earlier hactl, which tells a regression from noise.
	baseline tool = "baseline"
)

// A mode is the order in which nodes join.
type mode string

const (
	serial mode = "one after the other"
	atOnce mode = "at once"
)

// record is the result of all measurements, as stored in JSON. It has no output of
// the tools, which contains keys and tokens.
type record struct {
	Machine    machine.Machine
	Versions   []machine.Version // of a program several, if its parts were measured with several
	Series     []series          // in the order of the settings; the report shows the first in detail
	Datastores []oneNode         // in the order of the runs, the same number for each datastore
	Ways       []way
	Upgrades   []upgrade  // in the order of the runs, the same number for each tool
	Commands   []operated // the same
	Link       []operated // the same
	Upkeep     []operated // one for each size of the cluster

	// The builds of hactl that these parts were measured with.
	DatastoresBuild, WaysBuild, UpgradesBuild string

	build string // of the hactl that is being measured
}

// series has the pairs of one setting.
type series struct {
	Balancer, Speed string   // their names
	Build           string   // of hactl
	Baseline        string   // the name of its file, "" without one
	Commands        []string // as they were run, without secrets
	Pairs           []pair
}

// describeMachine returns an error if the record has measurements of another machine.
func (r *record) describeMachine() error {
	this, err := machine.This()
	if err != nil {
		return err
	}
	if r.Machine != (machine.Machine{}) && r.Machine.String() != this.String() {
		return fmt.Errorf("the record is of another machine: %s; this one: %s", r.Machine, this)
	}
	r.Machine = this
	return nil
}

// describe adds the machine and the versions to the record.
func (r *record) describe(ctx context.Context, lab *nodes.Lab) error {
	if err := r.describeMachine(); err != nil {
		return err
	}
	versions, err := machine.Versions(ctx, lab)
	for _, v := range versions {
		if slices.Contains(r.Versions, v) {
			continue
		}
		at := slices.IndexFunc(r.Versions, func(other machine.Version) bool { return other.Of == v.Of })
		if at < 0 {
			at = len(r.Versions) - 1
		}
		r.Versions = slices.Insert(r.Versions, at+1, v)
	}
	return err
}

// hactlBuild returns the version and commit of the hactl in the lab.
func hactlBuild(ctx context.Context, lab *nodes.Lab) (string, error) {
	versions, err := machine.Versions(ctx, lab)
	for _, v := range versions {
		if v.Of == string(hactl) {
			return v.Is, nil
		}
	}
	return "", err
}

// checkOneBuild returns an error if measuring these settings would leave rows of two builds in
// the summary.
func (r record) checkOneBuild(measured []setting) error {
	for _, s := range r.Series {
		again := slices.ContainsFunc(measured, func(m setting) bool { return m.balancer.name == s.Balancer && m.speed.name == s.Speed })
		if s.Build != r.build && !again {
			return fmt.Errorf("the row %s, %s is of hactl %s, not %s; a table has one build, so measure that row as well", s.Balancer, s.Speed, s.Build, r.build)
		}
	}
	return nil
}

// replace puts a series in its place, instead of an earlier one of the same setting.
func (r *record) replace(s series) {
	r.Series = append(slices.DeleteFunc(r.Series, func(old series) bool { return old.Balancer == s.Balancer && old.Speed == s.Speed }), s)
	slices.SortFunc(r.Series, func(a, b series) int { return a.place() - b.place() })
}

// place returns the position among all settings: those with another speed come last.
func (s series) place() int {
	balancer := slices.IndexFunc(balancers, func(b balancer) bool { return b.name == s.Balancer })
	return slices.IndexFunc(speeds, func(p speed) bool { return p.name == s.Speed })*len(balancers) + balancer
}

// pair has the measurements that were made close to each other in time.
type pair struct {
	Clusters []cluster
	Failed   []tool // the tools of failed clusters, which were created again
}

// cluster is one cluster of three control planes and a worker, on clean nodes.
// Commands are in the order of their start. All times are seconds since the start
// of the first.
type cluster struct {
	Tool     tool
	Mode     mode
	Commands []command
	Nodes    map[string]float64 // since when each node was Ready
	Ready    float64            // when all nodes were Ready, and all commands had ended
	Working  float64            // when the cluster was proven to work; see awaitWorking
	Used     float64            // CPU time of all nodes until Ready, in seconds
	Others   float64            // share of the processors that programs outside of the lab used, 0 to 1
}

// command is one run of a tool on one node.
type command struct {
	Node       string
	Start, End float64
	CPU        float64 // seconds, user and system, of the tool's own process
	Used       float64 // CPU time of all nodes while the command ran, in seconds
	Peak       int64   // peak memory of the process in bytes
	Mapped     int64   // bytes of Peak that are pages of files, mostly of the program file
	Spans      []span
	Notes      []note
}

// note is a message of hactl, such as what it waits for.
type note struct {
	At          float64 // seconds since the start of the first command
	Phase, Text string
}

// wall returns how long the command took, in seconds.
func (c command) wall() float64 { return c.End - c.Start }

// span is one phase of a command.
type span struct {
	Phase      string
	Start, End float64 // seconds since the start of the first command
}
