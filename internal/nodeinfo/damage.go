package nodeinfo

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
)

// IncomingDir is where hactl node repair finds the files that another host has supplied, each under
// its full path. It is in memory, because they may be keys.
const IncomingDir = "/run/hactl-repair/incoming"

// Damage is one cause of trouble. Its consequences are not listed as further damage.
type Damage struct {
	// Node is the host that has it, "" for the cluster as a whole.
	Node string     `json:"node,omitempty"`
	Kind DamageKind `json:"kind"`
	// Thing is a path, a unit, a component, a setting, or the kind and name of an object.
	Thing     string    `json:"thing"`
	Condition Condition `json:"condition"`
	// Evidence has dates, sizes and log lines.
	Evidence []string `json:"evidence,omitempty"`
	// Remedies are tried in this order. Damage without any is left to the user.
	Remedies []Remedy `json:"remedies,omitempty"`
	// Tried says what has become of the remedies that a repair has applied in vain.
	Tried []string `json:"tried,omitempty"`
	// Fix is what the user can do if no remedy helps.
	Fix faults.Fixes `json:"fix,omitempty"`
	// Breaks names the units and static pods that do not work because of it, or has AnyPod.
	Breaks []string `json:"breaks,omitempty"`
	// Addon is coredns or kube-proxy for an object of that addon.
	Addon string `json:"addon,omitempty"`
	// Doubtful marks a missing key that the user may keep elsewhere. It counts only if another host has it.
	Doubtful bool `json:"doubtful,omitempty"`
	// Latent marks a setting that does no harm until it is loaded.
	Latent bool `json:"latent,omitempty"`
}

// MarshalJSON derives the fields "fix" and "actions" from Fix.
func (d Damage) MarshalJSON() ([]byte, error) {
	type fields Damage
	return faults.EncodeFixes(fields(d), "fix", d.Fix)
}

// UnmarshalJSON is the reverse of MarshalJSON.
func (d *Damage) UnmarshalJSON(data []byte) error {
	type fields Damage
	return faults.DecodeFixes(data, (*fields)(d), &d.Fix)
}

// AnyPod stands for all pods of a host among what damage breaks.
const AnyPod = "pods"

// DamageKind says what kind of thing is damaged.
type DamageKind string

// The kinds of damage.
const (
	KindFile        DamageKind = "file"
	KindService     DamageKind = "service"
	KindComponent   DamageKind = "component" // a static pod
	KindEtcdData    DamageKind = "etcd-data"
	KindRuntimeData DamageKind = "runtime-data"
	KindPodNetwork  DamageKind = "pod-network"
	KindLeases      DamageKind = "leases"
	KindKernel      DamageKind = "kernel"
	KindFirewall    DamageKind = "firewall"
	KindDisk        DamageKind = "disk"
	KindAddress     DamageKind = "address"
	KindCommand     DamageKind = "command" // of hactl, interrupted
	KindNode        DamageKind = "node"
	KindMachine     DamageKind = "machine" // reset or reinstalled
	KindObject      DamageKind = "object"
	KindExtension   DamageKind = "extension" // a webhook or an aggregated API
)

// Condition says what is wrong with a thing.
type Condition string

// The conditions.
const (
	Missing     Condition = "missing"
	Empty       Condition = "empty"
	CutOff      Condition = "cut-off"
	Expired     Condition = "expired"
	NotYetValid Condition = "not-yet-valid"
	WrongMode   Condition = "wrong-mode"
	Corrupt     Condition = "corrupt"
	Stopped     Condition = "stopped"
	Disabled    Condition = "disabled"
	Masked      Condition = "masked"
	Failing     Condition = "failing"
	Outdated    Condition = "outdated"
	Changed     Condition = "changed"
	Leaked      Condition = "leaked"
	Full        Condition = "full"
	Interrupted Condition = "interrupted"
	Unlabeled   Condition = "unlabeled"
	NoServer    Condition = "no-server"
	NotMounted  Condition = "not-mounted"
)

var conditionTexts = map[Condition]string{
	CutOff: "is cut off", Expired: "has expired", NotYetValid: "is not valid yet", WrongMode: "has the wrong mode",
	Corrupt: "is damaged", Failing: "keeps failing", Outdated: "needs a restart", Changed: "has the wrong setting",
	Leaked: "has leases of pods that no longer exist", Interrupted: "was interrupted",
	Unlabeled: "lacks labels or taints", NoServer: "has no server", NotMounted: "is not mounted",
}

// What returns the damage as one line.
func (d Damage) What() string {
	text, known := conditionTexts[d.Condition]
	if !known {
		text = "is " + string(d.Condition)
	}
	if d.Node == "" {
		return d.Thing + " " + text
	}
	return d.Node + ": " + d.Thing + " " + text
}

// WhatWas is What for damage that has been fixed.
func (d Damage) WhatWas() string {
	subject := strings.TrimPrefix(d.Node+": ", ": ") + d.Thing + " "
	verb, rest, _ := strings.Cut(strings.TrimPrefix(d.What(), subject), " ")
	past := map[string]string{"is": "was", "has": "had", "keeps": "kept", "lacks": "lacked", "needs": "needed"}
	return strings.TrimSpace(subject + cmp.Or(past[verb], verb) + " " + rest)
}

// Has reports whether a remedy is among those of the damage.
func (d Damage) Has(r Remedy) bool { return slices.Contains(d.Remedies, r) }

// Same reports whether two findings are about the same thing.
func (d Damage) Same(other Damage) bool {
	return d.Node == other.Node && d.Kind == other.Kind && d.Thing == other.Thing
}

// Unchanged reports whether two findings are about the same thing, in the same condition.
func (d Damage) Unchanged(other Damage) bool { return d.Same(other) && d.Condition == other.Condition }

// Mended reports whether treated damage has ended, given all that is left. It has not while other damage
// hides it, or keeps something from working that it has broken.
func (d Damage) Mended(left []Damage) bool {
	affected := append([]string{d.Thing}, d.Breaks...)
	return !slices.ContainsFunc(left, func(other Damage) bool {
		overlaps := slices.ContainsFunc(other.Breaks, func(name string) bool {
			return slices.Contains(affected, name) || name == AnyPod && d.Kind == KindComponent
		})
		hidesAll := other.Kind == KindAddress
		return d.Same(other) || d.Node == other.Node && !other.Doubtful && (overlaps || hidesAll)
	})
}

// Remedy is a way to mend damage.
type Remedy string

// The remedies that a host applies by itself, the mildest first.
const (
	Start    Remedy = "start"
	SetMode  Remedy = "set-mode"
	Settle   Remedy = "settle"
	Revert   Remedy = "revert"
	Write    Remedy = "write"
	Download Remedy = "download"
	Issue    Remedy = "issue"
	Rebuild  Remedy = "rebuild"
	Register Remedy = "register"
)

// The remedies that need another host, or the cluster's file.
const (
	Copy       Remedy = "copy"        // a shared file, into IncomingDir
	Lend       Remedy = "lend"        // a certificate with which a kubelet requests its own
	EtcdClient Remedy = "etcd-client" // the API server's credentials, from an etcd host
	Configure  Remedy = "configure"   // hactl node configure
	Balance    Remedy = "balance"     // hactl lb install
	Schedule   Remedy = "schedule"    // hactl etcd snapshot schedule enable
	Install    Remedy = "install"     // hactl itself
	Supply     Remedy = "supply"      // an entry of the file's list files
	Relabel    Remedy = "mark"        // the labels and taints of the file
	Open       Remedy = "open"        // the ports that the file has hactl open
	Join       Remedy = "join"        // hactl join, on a machine that has nothing left of its node
)

var remedyTexts = map[Remedy]string{
	Start: "start it", SetMode: "set its mode", Write: "write it again", Download: "download it again",
	Issue: "issue it again", Rebuild: "move the state aside and rebuild it", Register: "register the node again",
	Copy: "copy it from another host", Lend: "let the kubelet request a new certificate",
	EtcdClient: "get it from an etcd host", Configure: "apply the host's settings",
	Balance: "set up the load balancer", Schedule: "schedule the snapshots", Install: "install it",
	Supply: "write it from the cluster's file", Relabel: "set the labels and taints", Join: "join again",
	Revert: "take the change back", Open: "open the ports", Settle: "settle what an interrupted command has left",
}

// Text returns the remedy in words.
func (r Remedy) Text() string { return remedyTexts[r] }

// Repaired is the result of hactl node repair.
type Repaired struct {
	// Mended is what was damaged, and no longer is.
	Mended []Damage `json:"mended"`
	// Damage is what is still damaged.
	Damage []Damage `json:"damage"`
	// Kept names the places of what was replaced.
	Kept   []string `json:"kept,omitempty"`
	DryRun bool     `json:"dryRun,omitempty"`
}

// Scope says what a diagnosis or a repair is about. The zero value means the host and the cluster.
type Scope string

// The scopes.
const (
	ScopeHost Scope = "host"
	// ScopeBalancer is ScopeHost for a machine that is meant to be a load balancer.
	ScopeBalancer Scope = "load-balancer"
	// ScopeCluster is the cluster's objects, as a control plane sees them.
	ScopeCluster Scope = "cluster"
)

// Valid reports whether the scope is one of these.
func (s Scope) Valid() bool {
	return slices.Contains([]Scope{"", ScopeHost, ScopeBalancer, ScopeCluster}, s)
}
