package nodeinfo

// Action is a fix with a command, as data. Its String is among the fixes beside it, where hactl
// cluster replaces it by a line for the operator's machine.
type Action struct {
	// Text says what the command is for, and may be "". No decision depends on it.
	Text string `json:"text,omitempty"`
	// Command is a line for a shell.
	Command string `json:"command"`
	Place   Place  `json:"place,omitempty"`
	// Host is the name for OnHost.
	Host string `json:"host,omitempty"`
}

// Place says where a command must run.
type Place string

// The places.
const (
	Here            Place = "" // the host that reports it
	OnHost          Place = "host"
	AnyControlPlane Place = "any-control-plane"
	AnyEtcdHost     Place = "any-etcd-host"
	Operator        Place = "operator" // the machine with the cluster's file
)

// String returns the action as a node command shows it.
func (a Action) String() string {
	if a.Text == "" {
		return a.Command
	}
	return a.Text + ": " + a.Command
}
