// Package defaults has the one rule by which a cluster gets what nobody has asked for. docs/concepts.md states it
// for users.
//
// Decide says whether a default applies. Whoever then applies it may neither refuse nor fail a run because of it:
// nodes use internal/defaults/unasked for that, and plans their addDefault.
package defaults

import "github.com/hactl/hactl/internal/nodeinfo"

// Default is something that a cluster gets without being asked.
type Default struct {
	// Name is in the names of its records, and in a host's facts.
	Name string
	// CanBreak says that it could harm a cluster that works.
	CanBreak bool
	// Timer is the unit that a host gets, if it gets one.
	Timer string
}

// The defaults.
var (
	Renewal      = Default{Name: "renewal", Timer: "hactl-certs.timer"}
	Snapshots    = Default{Name: "snapshots", Timer: "hactl-snapshots.timer"}
	FixedPatches = Default{Name: "fixed-patches"}
	Encryption   = Default{Name: "encryption", CanBreak: true}
	Policies     = Default{Name: "network-policies", CanBreak: true}
	// TunnelSenders cannot break a cluster, because a node of an older one first tries its peers.
	TunnelSenders = Default{Name: "tunnel-senders"}
	ClosedRoutes  = Default{Name: "closed-routes", CanBreak: true}
)

const recordDir = "/var/lib/hactl/"

// DeclinedFile exists on a host on which someone has turned the default off.
func (d Default) DeclinedFile() string { return recordDir + d.Name + ".declined" }

// FailedFile exists from the start of a timer's installation until that has succeeded.
func (d Default) FailedFile() string { return recordDir + d.Name + ".failed" }

// Situation is what the rule depends on.
type Situation struct {
	Origin Origin
	// IsChosen says that the user has decided either way: with a field, a flag or keep.
	IsChosen bool
	// AsKubeadm says that hactl runs under the name kubeadm.
	AsKubeadm bool
	// State is what one host has of the default.
	State nodeinfo.DefaultState
}

// Verdict is what becomes of a default.
type Verdict int

// The verdicts.
const (
	// Leave means that hactl does nothing of its own, and says nothing.
	Leave Verdict = iota
	// Advise means that status says what is off, and how to choose.
	Advise
	// Apply means that the cluster gets the default, as a line of the plan.
	Apply
)

// Decide applies the rule.
func (d Default) Decide(s Situation) Verdict {
	isSettled := s.State != nodeinfo.DefaultMissing && s.State != nodeinfo.DefaultFailed
	switch {
	case s.AsKubeadm, s.IsChosen, isSettled:
		return Leave
	case s.Origin == New, s.Origin == Own && !d.CanBreak:
		return Apply
	case s.Origin == Own, s.Origin == Foreign:
		return Advise
	}
	return Leave
}
