// Package check proves that a cluster works by using it: it starts a pause pod on each node, and
// sends traffic along the paths that workloads need. It needs no other image, because hactl enters
// the pod's network namespace and sends the traffic itself. It never repairs anything.
//
// A check has three phases. Start creates the test objects, and tries what the API can try. Probe
// runs on a node, and tries the paths that begin there. Finish removes the objects. Judge makes
// the result of what they have seen.
package check

import (
	"net/netip"
	"slices"
)

// Kind is a kind of path.
type Kind string

// The kinds. From and To of a Path name nodes.
const (
	Scheduling    Kind = "scheduling"      // an ordinary pod gets a node
	PodStart      Kind = "pod-start"       // a pod starts on From
	Endpoint      Kind = "endpoint"        // From reaches the control-plane endpoint
	PodToPod      Kind = "pod-to-pod"      // a pod on From reaches one on To
	FullSize      Kind = "full-size"       // the same, with packets as large as the MTU
	Service       Kind = "service"         // a pod on From reaches a new Service
	Backends      Kind = "backends"        // a new Service gets its endpoints; listed only if it is broken
	NodeToService Kind = "node-to-service" // From itself reaches a new Service, and that of DNS
	PodToAPI      Kind = "pod-to-api"      // a pod on From reaches the API's Service, or the API server of To
	DNS           Kind = "dns"             // a pod on From resolves the names of Services
	Upstream      Kind = "dns-upstream"    // the name servers of From, or of its DNS pods, answer; tried only after a change
	Kubelet       Kind = "kubelet"         // the API server of From reaches the kubelet of To
	Exec          Kind = "exec"            // a command runs in a pod on From; listed only if it is broken
	APIToPod      Kind = "api-to-pod"      // the API server of From reaches a pod on To
	Policy        Kind = "network-policy"  // the rules of To close a path from a pod on From that a NetworkPolicy denies
)

// State is what is known of a path.
type State string

// The states.
const (
	Works  State = "works"
	Broken State = "broken"
	// Prevented means that a rule of the cluster, such as a quota, has kept the check from trying.
	Prevented State = "prevented"
	// Unchecked means that the check cannot try the path, or not from where it runs.
	Unchecked State = "unchecked"
)

// Path is one thing that users need, and what the check has seen of it.
type Path struct {
	Kind  Kind   `json:"kind"`
	From  string `json:"from,omitempty"`
	To    string `json:"to,omitempty"`
	State State  `json:"state"`
	// Detail says why it does not work, or was not tried.
	Detail string `json:"detail,omitempty"`
	// Code is set for those details that programs tell apart.
	Code Code `json:"code,omitempty"`
}

// Code names a reason why a path does not work, whatever its wording.
type Code string

// The codes.
const (
	// CodeNotProbed means that hactl has failed on the node, so nothing is known of the path.
	CodeNotProbed Code = "not-probed"
	// CodeAllTainted means that no node takes an ordinary pod.
	CodeAllTainted Code = "all-tainted"
)

// Unprobed returns a path that a failure of hactl has kept a node from trying.
func Unprobed(kind Kind, from, why string) Path {
	return Path{Kind: kind, From: from, State: Prevented, Detail: NotProbed + why, Code: CodeNotProbed}
}

func (p Path) with(state State, detail string) Path {
	p.State, p.Detail = state, detail
	return p
}

// nodes returns the ends of the path, each once.
func (p Path) nodes() []string {
	return slices.Compact(slices.DeleteFunc([]string{p.From, p.To}, func(n string) bool { return n == "" }))
}

// podTraffic are the paths that cross the pod network.
func podTraffic() []Kind {
	return []Kind{PodToPod, FullSize, Service, NodeToService, PodToAPI, DNS, APIToPod}
}

// serviceTraffic are the paths that need the rules of kube-proxy, or of its replacement.
func serviceTraffic() []Kind { return []Kind{Service, NodeToService, PodToAPI, DNS} }

// Observation is what one phase has seen.
type Observation struct {
	Paths  []Path  `json:"paths"`
	Causes []Cause `json:"causes,omitempty"`
}

// Target is a pod or an API server, and its node.
type Target struct {
	Node      string       `json:"node"`
	Addresses []netip.Addr `json:"addresses"`
	// Port is that of an API server.
	Port uint16 `json:"port,omitempty"`
	// Pod is the name of a pod.
	Pod string `json:"pod,omitempty"`
}

// Setup describes the test objects, and what phase start has seen.
type Setup struct {
	// ID is the name of the Job that owns the objects, and of the Service.
	ID        string `json:"id"`
	Namespace string `json:"namespace"`
	// Nodes are those that the check is about. Pods may have two more, as their peers.
	Nodes []string `json:"nodes"`
	// Pods are the test pods that run.
	Pods       []Target `json:"pods"`
	APIServers []Target `json:"apiServers,omitempty"`
	// Endpoint is the control-plane endpoint, as host:port.
	Endpoint string `json:"endpoint,omitempty"`
	// Service is the new Service, which leads to the API servers.
	Service netip.AddrPort `json:"service,omitzero"`
	// APIService is Service default/kubernetes.
	APIService netip.AddrPort `json:"apiService,omitzero"`
	// NoPodNetwork says that the cluster has none, so that no pod was started.
	NoPodNetwork bool `json:"noPodNetwork,omitempty"`
	// NoDNS says why names are not tried.
	NoDNS string `json:"noDNS,omitempty"`
	// Isolated names the NetworkPolicies that apply to the test pods.
	Isolated string `json:"isolated,omitempty"`
	// Denial is nil unless the check has a policy of its own.
	Denial *Denial `json:"denial,omitempty"`
	// VendorPolicies names, with their kinds, the policies of Calico and Cilium that do.
	VendorPolicies string `json:"vendorPolicies,omitempty"`
	// Notes are what users should know, though nothing is broken.
	Notes []string `json:"notes,omitempty"`
	// NotForwarding are the nodes whose ForwardingFile was 0 before their test pods started.
	NotForwarding []string `json:"notForwarding,omitempty"`
	Observation
}

const (
	// meshLimit is the largest number of pods that all try each other.
	meshLimit = 8
	neighbors = 2
)

// For returns what one of many probing nodes needs. In a large cluster, it tries only the hub and
// its next neighbors, and the hub tries all: so the work grows linearly with the nodes.
func (s Setup) For(node, hub string) Setup {
	s.Observation, s.Nodes, s.Notes = Observation{}, nil, nil
	own := slices.IndexFunc(s.Pods, func(p Target) bool { return p.Node == node })
	if len(s.Pods) <= meshLimit || node == hub || own < 0 {
		return s
	}
	all := s.Pods
	s.Pods = nil
	for i, p := range all {
		if (i-own+len(all))%len(all) <= neighbors || p.Node == hub {
			s.Pods = append(s.Pods, p)
		}
	}
	return s
}

// Runs reports whether the test pod of a node runs.
func (s *Setup) Runs(node string) bool { return s.podOn(node) != nil }

func (s *Setup) podOn(node string) *Target {
	if i := slices.IndexFunc(s.Pods, func(p Target) bool { return p.Node == node }); i >= 0 {
		return &s.Pods[i]
	}
	return nil
}
