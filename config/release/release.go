// Package release knows how the minor versions of Kubernetes and of etcd differ, and which releases of
// other software hactl installs. Other packages ask it instead of comparing a version with a constant.
// It describes defaults: what an existing cluster has is in that cluster's manifests.
//
// Two coming versions need more work than a record in table.go:
//
//   - v1.39's kubelet cannot read the checkpoints allocated_pods_state and actuated_pods_state of kubelets before
//     v1.38. An upgrade must stop at v1.38, or delete both files on the drained node.
//   - v1.40 makes nftables kube-proxy's default. Upgrades write mode: iptables where the mode was empty, but not into
//     a ConfigMap that was edited by hand.
package release

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/version"
)

// Release is one minor version of Kubernetes. Callers must not change its lists and maps.
type Release struct {
	// Version is the patch release that hactl is tested with.
	Version string
	// Latest is the newest patch release that hactl knows of, if that is a later one. Only the default release has it.
	Latest string
	// EndOfSupport is the last day on which Kubernetes publishes patches, "" if it is not announced.
	EndOfSupport string
	// Candidate is the release candidate that hactl is tested with instead, if any.
	Candidate string
	// Etcd, CoreDNS and Pause are the image tags of that patch release's kubeadm.
	Etcd, CoreDNS, Pause string
	// MinExternalEtcd is the oldest external etcd that its kubeadm accepts.
	MinExternalEtcd string
	// StoredAPI is the version of the document in ConfigMap kubeadm-config.
	StoredAPI string
	// Gates are kubeadm's own feature gates.
	Gates map[string]Gate
	// Traits say where its kubeadm writes something else than the newest one.
	Traits    Traits
	Emulation Emulation
	Host      Host
	// RemovedAPIs are served by the minor version before, but not by this one.
	RemovedAPIs []API
	// Steps are what an upgrade to this minor version migrates.
	Steps []Step
}

// Gate is the state of one of kubeadm's feature gates.
type Gate int

// A gate is off or on by default, or cannot be turned off.
const (
	Off Gate = iota
	On
	Locked
)

// kubeadm's feature gates.
const (
	AddonsFirst      = "UpgradeAddonsBeforeControlPlane"
	ECDSA            = "PublicKeysECDSA"
	LearnerMode      = "EtcdLearnerMode"
	LocalCRISocket   = "NodeLocalCRISocket"
	LocalKubelet     = "ControlPlaneKubeletLocalMode"
	Rootless         = "RootlessControlPlane"
	WaitForAllOnInit = "WaitForAllControlPlaneComponents"
)

// Emulation says whether the control plane can emulate the minor version before (KEP-4330).
type Emulation int

const (
	// NoEmulation means that the components refuse it.
	NoEmulation Emulation = iota
	// SilentEmulation works, but only the flag shows it.
	SilentEmulation
	// ReportedEmulation also shows in the API server's /version.
	ReportedEmulation
)

// Host is what the kubelet needs of its machine.
type Host struct {
	// CgroupV2 means that it exits on cgroup v1 unless failCgroupV1 is false (KEP-5573).
	CgroupV2 bool
	// RuntimeConfig is about the CRI method of that name, which containerd 1.x lacks (KEP-4033).
	RuntimeConfig Need
}

// Need says how much a kubelet depends on something.
type Need int

// Announced means that a later version will require it.
const (
	Optional Need = iota
	Announced
	Required
)

// API is a set of resources in one version of an API group.
type API struct {
	GroupVersion string   // "flowcontrol.apiserver.k8s.io/v1beta3"
	Resources    []string // plural names
	// Replacement is the version to use instead, "" if the stored objects must be deleted.
	Replacement string
}

// Step is a migration that belongs to an upgrade. Its value describes it to users.
type Step string

// The migrations.
const (
	StoreV1beta4      Step = "store kubeadm-config as v1beta4"
	UseLocalAPIServer Step = "point the kubelet of each control plane to its own API server"
	MoveCRISocket     Step = "move the CRI socket from kubeadm-flags.env to instance-config.yaml"
	DropSandboxFlag   Step = "remove --pod-infra-container-image from kubeadm-flags.env"
	BindKubeletClient Step = "bind the API server's kubelet client to its own role"
)

// All returns the releases that hactl installs, oldest first.
func All() []Release { return slices.Clone(table) }

// Oldest returns the first release that hactl installs.
func Oldest() Release { return table[0] }

// Newest returns the last release that hactl installs.
func Newest() Release { return table[len(table)-1] }

// Default returns the release that hactl takes if nothing names one: the newest that is tested
// with more than a candidate.
func Default() Release {
	last := len(table) - 1
	for table[last].Candidate != "" {
		last--
	}
	return table[last]
}

// DefaultLabel returns the label of the newest patch release of Default, which hactl takes if nothing names a version.
func DefaultLabel() string { return "stable-" + Default().Minor() }

// NewestPatch returns the newest patch release that hactl knows of.
func (r Release) NewestPatch() string { return cmp.Or(r.Latest, r.Version) }

// SupportEnded returns the last day of a version's support if that is over, and otherwise "".
func SupportEnded(v string, now time.Time) string {
	r, known := Of(v)
	if !known || r.EndOfSupport == "" || now.UTC().Format(time.DateOnly) <= r.EndOfSupport {
		return ""
	}
	return r.EndOfSupport
}

// Range returns "v1.30 to v1.37".
func Range() string { return "v" + Oldest().Minor() + " to v" + Newest().Minor() }

// Of returns the release of "v1.33.2", "1.33" or "stable-1.33". For a version outside
// the table, it returns Nearest and false.
func Of(v string) (Release, bool) {
	r := Nearest(v)
	return r, minor(parse(v)) == r.Minor()
}

// Nearest is Of for any version: the oldest release stands for those before it, the newest for
// those after it, and the default for text that is not a version.
func Nearest(v string) Release {
	wanted := minor(parse(v))
	for _, r := range table {
		if r.Minor() == wanted {
			return r
		}
	}
	switch {
	case TooOld(v):
		return Oldest()
	case TooNew(v):
		return Newest()
	}
	return Default()
}

// TooOld reports whether v is a version before the table.
func TooOld(v string) bool { return Older(v, Oldest().Minor()) }

// TooNew reports whether v is a version after the table.
func TooNew(v string) bool { return Older(Newest().Minor(), minor(parse(v))) }

// Older reports whether a is an earlier version than b. It ignores suffixes such as that
// of the tag "3.5.12-0", and is false unless both are versions.
func Older(a, b string) bool {
	x, y := parse(a), parse(b)
	return x != nil && y != nil && x.LessThan(y)
}

// Compare orders versions as Older does.
func Compare(a, b string) int {
	switch {
	case Older(a, b):
		return -1
	case Older(b, a):
		return 1
	}
	return 0
}

// MinorsApart returns the distance between the minor versions of a and b, 0 unless both are versions.
func MinorsApart(a, b string) uint {
	x, y := parse(a), parse(b)
	if x == nil || y == nil {
		return 0
	}
	return max(x.Minor(), y.Minor()) - min(x.Minor(), y.Minor())
}

// Minor returns "1.33".
func (r Release) Minor() string {
	return strings.TrimPrefix(r.Version[:max(0, strings.LastIndexByte(r.Version, '.'))], "v")
}

// Next returns the following release, if there is one.
func (r Release) Next() (Release, bool) {
	for _, next := range table {
		if Older(r.Minor(), next.Minor()) {
			return next, true
		}
	}
	return Release{}, false
}

// Includes reports whether the step belongs to this release or to an earlier one, so that
// a node that missed it must make up for it.
func (r Release) Includes(s Step) bool {
	return slices.ContainsFunc(table, func(at Release) bool {
		return !Older(r.Minor(), at.Minor()) && slices.Contains(at.Steps, s)
	})
}

// Accepts reports whether the release's kubeadm has the gate, and allows that value.
func (r Release) Accepts(gate string, on bool) bool {
	state, exists := r.Gates[gate]
	return exists && (on || state != Locked)
}

// Enabled reports whether a gate of kubeadm is on in a cluster that sets the given gates.
// A gate is off before it exists, and keeps its last default after it is removed.
func (r Release) Enabled(gate string, given map[string]bool) bool {
	if state, exists := r.Gates[gate]; exists && state != Locked {
		if on, set := given[gate]; set {
			return on
		}
	}
	for _, at := range slices.Backward(table) {
		if state, exists := at.Gates[gate]; exists && !Older(r.Minor(), at.Minor()) {
			return state != Off
		}
	}
	return false
}

// parse returns nil unless v has a major and a minor version.
func parse(v string) *version.Version {
	parsed, _ := version.ParseGeneric(strings.TrimPrefix(strings.TrimPrefix(v, "stable-"), "latest-"))
	return parsed
}

func minor(v *version.Version) string {
	if v == nil {
		return ""
	}
	return fmt.Sprintf("%d.%d", v.Major(), v.Minor())
}
