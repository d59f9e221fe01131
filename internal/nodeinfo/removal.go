package nodeinfo

// Leaving describes a control plane or an etcd host whose removal has begun, and which still has its secrets.
type Leaving struct {
	Node string `json:"node"`
	// LastCopies are the files that must move to another host, the most valuable first.
	LastCopies []LastCopy `json:"lastCopies,omitempty"`
}

// LastCopy is a secret file that may exist on no other host.
type LastCopy struct {
	Path string `json:"path"`
	Size int64  `json:"size"`
	// Snapshot is false for a key.
	Snapshot bool `json:"snapshot,omitempty"`
}

// Kept is a file or a directory with data or keys that stays on a host which has left its cluster.
type Kept struct {
	Path    string `json:"path"`
	Content string `json:"content"`
}

// Wiped is the result of hactl node wipe.
type Wiped struct {
	Deleted []string `json:"deleted,omitempty"`
	Kept    []Kept   `json:"kept,omitempty"`
}
