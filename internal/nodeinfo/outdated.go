package nodeinfo

// OutdatedPods are those of one of hactl's DaemonSets that have an earlier template, on Ready nodes.
type OutdatedPods struct {
	DaemonSet string   `json:"daemonSet"`
	Nodes     []string `json:"nodes"`
	// Stalled says that Kubernetes does not replace them, because other nodes are not Ready.
	Stalled bool `json:"stalled"`
}
