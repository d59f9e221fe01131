package nodeinfo

import "github.com/hactl/hactl/internal/faults"

// NodeDNS is the state of the DNS pods that fast failover gives each node.
type NodeDNS struct {
	// Installed says that their DaemonSet exists, and Preferred that the Service prefers them.
	Installed bool `json:"installed"`
	Preferred bool `json:"preferred"`
	// LeftOut says why the cluster gets none.
	LeftOut string `json:"leftOut,omitempty"`
	// Differences are what their phase would change, as after an upgrade by kubeadm.
	Differences []string `json:"differences,omitempty"`
	// Collisions are the rules that do not work with the pods. Unless Installed, they are why the cluster gets none.
	Collisions []DNSCollision `json:"collisions,omitempty"`
}

// HostLoss is what the sudden loss of one host would cost.
type HostLoss struct {
	Host string `json:"host"`
	API  Impact `json:"api"`
	DNS  Impact `json:"dns"`
	// Workloads have all their ready pods there.
	Workloads []string `json:"workloads,omitempty"`
}

// Impact is what happens to a service of the cluster.
type Impact string

// The impacts.
const (
	Unaffected Impact = "works"
	// Impaired means that some requests fail until the Node is NotReady.
	Impaired Impact = "impaired"
	Outage   Impact = "down"
	Unclear  Impact = "unknown"
)

// DownHost is a host that does not answer.
type DownHost struct {
	Host string `json:"host"`
	// Held are its pods that are replaced only once it is declared out of service.
	Held []string `json:"heldPods,omitempty"`
	// Unmanaged are its pods that nothing will create again.
	Unmanaged []string `json:"unmanagedPods,omitempty"`
	// StayOff is the advice for a host that must not return with its data, "" for any other.
	StayOff string `json:"stayOff,omitempty"`
	// Fix says how to release the held pods.
	Fix faults.Fixes `json:"fix,omitempty"`
}

// MarshalJSON derives the fields "fix" and "actions" from Fix.
func (d DownHost) MarshalJSON() ([]byte, error) {
	type fields DownHost
	return faults.EncodeFixes(fields(d), "fix", d.Fix)
}

// UnmarshalJSON is the reverse of MarshalJSON.
func (d *DownHost) UnmarshalJSON(data []byte) error {
	type fields DownHost
	return faults.DecodeFixes(data, (*fields)(d), &d.Fix)
}

// UnreadyWorkload is a workload that wants pods, and has no ready one.
type UnreadyWorkload struct {
	// Workload has the kind, the namespace and the name.
	Workload string `json:"workload"`
	// Why is the state of one of its pods, with the scheduler's reason if no node takes it, or why it has no pod. Only the first 100 have one.
	Why string `json:"why,omitempty"`
}

// Exposure is what depends on one node.
type Exposure struct {
	// Workloads have all their ready pods there.
	Workloads []string
	// DNSPods counts the ready pods of the cluster's DNS.
	DNSPods int
	// ReadyPods counts all that are ready, except static ones.
	ReadyPods int
	// OtherProxy says that the lookups of its pods may not go through kube-proxy, and so not to its own DNS pod.
	OtherProxy bool
	// Held and Unmanaged are those of DownHost.
	Held, Unmanaged []string
}
