package nodeinfo

import "time"

// Values of the field reason of an error.
const (
	// ReasonBusy means that another hactl is changing the machine; nothing was done.
	ReasonBusy = "busy"
	// ReasonHeld means that node hold has found another operator.
	ReasonHeld = "held"
	// ReasonRebooting means that node resume ran before the machine went down.
	ReasonRebooting = "rebooting"
	// ReasonHarmful means that node update has installed software with which the node did not work.
	ReasonHarmful = "harmful"
)

// Values of the field code of a warning.
const (
	// WarnEvenMembers means that etcd has an even number of voting members.
	WarnEvenMembers = "even-members"
	// WarnPublicFlannel means that flannel uses a public address, so that its tunnel may cross the Internet.
	WarnPublicFlannel = "public-flannel"
	// WarnStillAlive means that a node was removed although it seems to run.
	WarnStillAlive = "still-alive"
	// WarnMemberStays means that a reset has left the node's member in etcd.
	WarnMemberStays = "member-stays"
	// WarnKubeletDown means that a renewal has changed only files, because the kubelet does not run.
	WarnKubeletDown = "kubelet-down"
	// WarnFixedServers means that a load balancer does not learn of new control planes.
	WarnFixedServers = "fixed-servers"
	// WarnEncryptionOff means that the configuration asks for encryption at rest, which is off.
	WarnEncryptionOff = "encryption-off"
	// WarnDisproved says that a change has failed its trial, and that this node works without it.
	WarnDisproved = "disproved"
)

// ReasonError gives an error one of the reasons.
type ReasonError struct {
	Reason string
	Err    error
}

func (e *ReasonError) Error() string { return e.Err.Error() }

// Unwrap returns the error itself.
func (e *ReasonError) Unwrap() error { return e.Err }

// UninitializedTaint is on a Node with an external cloud provider until that has initialized it.
const UninitializedTaint = "node.cloudprovider.kubernetes.io/uninitialized"

// StaticPodReader is the only entry in Facts.Readers for the manifest of a static pod of the user's.
const StaticPodReader = "a static pod"

// HeartbeatLimit is how long node hold keeps its lock without input.
const HeartbeatLimit = 30 * time.Second

// Maintenance is the result of node drain, reboot, stop, resume, hold, reload, adopt-kubelet and
// await-workloads.
type Maintenance struct {
	Node string `json:"node"`
	// State is drained, rebooting, rebooted, stopped, resumed, released, reloaded, adopted or available.
	State string `json:"state"`
}

// Support is the result of node support.
type Support struct {
	Files []File `json:"files"`
	// Notes says what could not be collected.
	Notes []string `json:"notes,omitempty"`
}

// File is a text without secrets.
type File struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// SyncCommand is the holder of a host's lock while its load balancer gets a new list of control planes.
const SyncCommand = "hactl lb sync"

// RebootCommand is the holder of a host's lock until its reboot is scheduled.
const RebootCommand = "hactl node reboot"
