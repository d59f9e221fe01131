package nodeinfo

// Inventory says where some data of a cluster has its pods.
type Inventory struct {
	// Nodes has an entry for each Node, with the UIDs of its pods. It leaves out those that are about to be deleted.
	Nodes map[string][]string `json:"nodes"`
	// Unreadable has NAMESPACE/NAME of each pod that cannot be decrypted or decoded, so that its node is not known.
	Unreadable []string `json:"unreadable,omitempty"`
}
