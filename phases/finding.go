package phases

import (
	"slices"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// Finding is one thing that needs attention, as reports list it.
type Finding struct {
	What string   `json:"what"` // one line, without full stop
	Why  string   `json:"why,omitempty"`
	Fix  []string `json:"fix,omitempty"` // commands or instructions, in order
	// Actions are those of the fixes that have a command.
	Actions []nodeinfo.Action `json:"actions,omitempty"`
	// Code is set for those findings that programs tell apart.
	Code Symptom `json:"code,omitempty"`
	// Node is the only one that it is about, if there is such a node.
	Node string `json:"node,omitempty"`
	// Thing is the file, unit or object that it is about, named as in damage.
	Thing string `json:"thing,omitempty"`
}

// With returns the finding with further fixes.
func (f Finding) With(list ...nodeinfo.Action) Finding {
	fixes, actions := nodeinfo.Split(list...)
	f.Fix, f.Actions = slices.Concat(f.Fix, fixes), slices.Concat(f.Actions, actions)
	return f
}

// Symptom names a kind of finding, whatever its wording.
type Symptom string

// The symptoms.
const (
	AddressLost        Symptom = "address-lost"
	DatastoreDown      Symptom = "datastore-down" // etcd or kine, as the reporting node reaches it
	APIDown            Symptom = "api-down"
	APIForbidden       Symptom = "api-forbidden"
	EndpointDown       Symptom = "endpoint-down"
	MachineDown        Symptom = "machine-down" // its Node, its etcd member or its API server
	RoleLost           Symptom = "role-lost"
	KubeletDown        Symptom = "kubelet-down"
	ServingCertPending Symptom = "serving-cert-pending"
	PodsFailing        Symptom = "pods-failing"
	ComponentFailing   Symptom = "component-failing" // a static pod of a control plane, which Thing names
	ProtectionOff      Symptom = "protection-off"    // although the cluster's file asks for it
	CopiesDiffer       Symptom = "copies-differ"     // between the control planes
	PoliciesUnchosen   Symptom = "policies-unchosen" // nobody has chosen whether NetworkPolicies are enforced
)
