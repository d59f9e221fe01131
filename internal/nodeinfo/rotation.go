package nodeinfo

// Rotation says where a change of the cluster's keys stands. To drive it, run Command on
// the first node of Next, and repeat that with each result until Next is empty.
type Rotation struct {
	// Kind is "encryption" or "ca".
	Kind string `json:"kind"`
	// Stage is one of Stages. Both are empty once the rotation is finished.
	Stage    string   `json:"stage,omitempty"`
	Stages   []string `json:"stages,omitempty"`
	Finished bool     `json:"finished"`
	// Next are the nodes that have yet to run Command in this stage. If an unfinished
	// rotation has none, it waits for the user to run Command on any control plane.
	Next []string `json:"next,omitempty"`
	// Command holds the arguments of hactl.
	Command []string `json:"command,omitempty"`
}
