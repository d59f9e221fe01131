package nodeinfo

import "time"

// Extent says how far the data of a member of etcd reaches.
type Extent struct {
	// Revision is the last one. It compares only with those of the same etcd cluster.
	Revision int64 `json:"revision"`
	// Begin is when Kubernetes has first used the data, and End its last renewal of a Lease in kube-system. Each is zero
	// if the data does not show it.
	Begin time.Time `json:"begin,omitzero"`
	End   time.Time `json:"end,omitzero"`
	// Nodes has the names of the Nodes, and Pods has NAMESPACE/NAME of the pods outside kube-system. Both are sorted.
	Nodes []string `json:"nodes,omitempty"`
	Pods  []string `json:"pods,omitempty"`
}

// EtcdMember names a member of etcd.
type EtcdMember struct {
	Name string `json:"name,omitempty"`
	// Address is that of its first peer URL.
	Address string `json:"address,omitempty"`
}
