package step

import "slices"

// Change is one difference that a plan makes, in the terms of the cluster's file. It has no secrets.
type Change struct {
	Kind ChangeKind `json:"kind"`
	// What names a host, a setting, a program, a file or an object.
	What string `json:"what"`
	// From and To are "" where a value is not set, not known or secret.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// Hosts are those that get it, unless it is the whole cluster's.
	Hosts []string `json:"hosts,omitempty"`
	// IsObject says that it is one of a manifest's, of which a plan can have thousands.
	IsObject bool `json:"-"`
}

// ChangeKind says whether something comes, goes or changes.
type ChangeKind string

// The kinds.
const (
	Adds    ChangeKind = "add"
	Removes ChangeKind = "remove"
	Alters  ChangeKind = "change"
)

// Altered returns the change of a value.
func Altered(what, from, to string) Change {
	return Change{Kind: Alters, What: what, From: from, To: to}
}

// On returns the change for some hosts.
func (c Change) On(hosts ...string) Change {
	c.Hosts = hosts
	return c
}

// Changing says what a step is for, where its effects do not.
func (s Step) Changing(changes ...Change) Step {
	s.Changes = slices.Concat(s.Changes, changes)
	return s
}

// AddChange adds a change to a plan, or its hosts to the same one.
func AddChange(p *Plan, c Change) {
	i := slices.IndexFunc(p.Changes, func(other Change) bool {
		return other.Kind == c.Kind && other.What == c.What && other.From == c.From && other.To == c.To
	})
	if i < 0 {
		c.Hosts = slices.Clone(c.Hosts)
		p.Changes = append(p.Changes, c)
		return
	}
	for _, host := range c.Hosts {
		if !slices.Contains(p.Changes[i].Hosts, host) {
			p.Changes[i].Hosts = append(p.Changes[i].Hosts, host)
		}
	}
}

// Cost is what a plan does to a cluster that runs. Its lists have hosts.
type Cost struct {
	// Restarts may restart components of the control plane, and ServiceRestarts only the kubelet or another service.
	Restarts        []string     `json:"restarts,omitempty"`
	ServiceRestarts []string     `json:"serviceRestarts,omitempty"`
	Reboots         []string     `json:"reboots,omitempty"`
	Drains          []string     `json:"drains,omitempty"`
	API             Availability `json:"api,omitempty"`
}

// Availability says whether the API works during a run. It is "" if there is no cluster yet.
type Availability string

// The availabilities.
const (
	Available Availability = "available"
	// MayPause means that clients may have to wait, or that hactl cannot see enough to promise more.
	MayPause    Availability = "may-pause"
	Interrupted Availability = "interrupted"
	// Down means that it does not work before the run.
	Down      Availability = "down"
	Destroyed Availability = "destroyed"
)
