package faults

// Finding is one thing that needs attention, as reports list it.
type Finding struct {
	What string `json:"what"` // one line, without full stop
	Why  string `json:"why,omitempty"`
	Fix  Fixes  `json:"fix,omitempty"`
	// Code is set for those findings that programs tell apart.
	Code Symptom `json:"code,omitempty"`
	// Node is the only one that it is about, if there is such a node.
	Node string `json:"node,omitempty"`
	// Affected names the nodes of a finding that can be about several, if all are known.
	Affected []string `json:"affected,omitempty"`
	// Thing is the file, unit or object that it is about, named as in damage.
	Thing string `json:"thing,omitempty"`
}

// MarshalJSON derives the fields "fix" and "actions" from Fix.
func (f Finding) MarshalJSON() ([]byte, error) {
	type fields Finding
	return EncodeFixes(fields(f), "fix", f.Fix)
}

// UnmarshalJSON is the reverse of MarshalJSON.
func (f *Finding) UnmarshalJSON(data []byte) error {
	type fields Finding
	return DecodeFixes(data, (*fields)(f), &f.Fix)
}

// With returns the finding with further fixes.
func (f Finding) With(list ...Action) Finding {
	f.Fix = f.Fix.With(list...)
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

// The symptoms of etcd.
const (
	NoQuorum      Symptom = "no-quorum" // or no leader
	TwoMembers    Symptom = "two-members"
	LinkBroken    Symptom = "link-broken"
	DatabaseLarge Symptom = "database-large"
	MemberAlarm   Symptom = "member-alarm"
	MemberDown    Symptom = "member-down" // on an etcd host
	MemberLearns  Symptom = "member-learns"
	MemberLags    Symptom = "member-lags"
	MemberStray   Symptom = "member-stray" // it belongs to no node
)

// The symptoms of the endpoint.
const (
	AddressDead     Symptom = "address-dead" // one of several
	KubeVIPFailing  Symptom = "kube-vip-failing"
	KubeVIPMissing  Symptom = "kube-vip-missing"
	BalancerStale   Symptom = "balancer-stale"
	HolderWrong     Symptom = "holder-wrong" // no host has the virtual address, or several have
	RouterIDClash   Symptom = "router-id-clash"
	PortDiverted    Symptom = "port-diverted" // by a pod's hostPort
	ProxyInterferes Symptom = "proxy-interferes"
)

// The symptoms of timers, services and settings.
const (
	CertExpiring    Symptom = "cert-expiring"
	CertUnusable    Symptom = "cert-unusable"
	RenewalFailed   Symptom = "renewal-failed"
	SnapshotOverdue Symptom = "snapshot-overdue"
	RestoreFailed   Symptom = "restore-failed"
	DefaultFailed   Symptom = "default-failed" // a timer that nobody has asked for could not be installed
	ServiceFailing  Symptom = "service-failing"
	NoApprover      Symptom = "no-approver"
	ClockSkew       Symptom = "clock-skew"
	VersionSkew     Symptom = "version-skew"
	ConfigUnusable  Symptom = "config-unusable"
	MoveUnfinished  Symptom = "move-unfinished"
	RolloutStalled  Symptom = "rollout-stalled"
	NodeDNSWrong    Symptom = "node-dns-wrong"
	PoliciesLeft    Symptom = "policies-left" // by a controller that was to be removed
	WebhookDown     Symptom = "webhook-down"
)
