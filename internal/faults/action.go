package faults

import "strings"

// Action is a fix with a command, as data, or one in words only. hactl cluster replaces its command by a line
// for the operator's machine.
type Action struct {
	// Text says what the command is for, and may be "". No decision depends on it.
	Text string `json:"text,omitempty"`
	// Command is a line for a shell. Without one, the action is only advice in words.
	Command string `json:"command"`
	Place   Place  `json:"place,omitempty"`
	// Host is the name for OnHost, or several with commas between them.
	Host string `json:"host,omitempty"`
	// After are words that follow the command.
	After string `json:"after,omitempty"`
	// Lost names the machines that the command gives up, with commas between them.
	Lost string `json:"lost,omitempty"`
	// Looks says that the command mends nothing, and only helps to find the cause.
	Looks bool `json:"looks,omitempty"`
	// Cluster is the cluster command that does the same on all hosts that need it, "" if there is none.
	Cluster string `json:"clusterCommand,omitempty"`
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

	EachControlPlane  Place = "each-control-plane"
	OtherControlPlane Place = "other-control-plane" // any but the host that reports it
	ChosenHost        Place = "chosen-host"         // only the user can tell which
)

// Run returns the action that runs a command in this place.
func (p Place) Run(text, command string) Action {
	return Action{Text: text, Command: command, Place: p}
}

// RunOn returns the action that runs a command on a named host.
func RunOn(host, text, command string) Action {
	return Action{Text: text, Command: command, Place: OnHost, Host: host}
}

// Look is Run for a command that only helps to find the cause.
func (p Place) Look(text, command string) Action {
	return Action{Text: text, Command: command, Place: p, Looks: true}
}

// LookOn is RunOn for such a command.
func LookOn(host, text, command string) Action {
	return Action{Text: text, Command: command, Place: OnHost, Host: host, Looks: true}
}

// ForOperator returns the action with another line, which runs on the operator's machine.
func (a Action) ForOperator(command string) Action {
	a.Command, a.Place, a.Host = command, Operator, ""
	return a
}

// Label is the word that a report prints before the action.
func (a Action) Label() string {
	if a.Looks {
		return "look"
	}
	return "fix"
}

// RemoveLost returns the action that removes a node whose machine is gone.
func RemoveLost(text, node string) Action {
	return AnyControlPlane.Run(text, "hactl node remove "+node).GivingUp(node)
}

// Say returns a fix without a command.
func Say(text string) Action { return Action{Text: text} }

// Then returns the action with words after its command.
func (a Action) Then(words string) Action {
	a.After = words
	return a
}

// OrFromFile returns the action with the cluster command that takes its place on the operator's machine.
func (a Action) OrFromFile(command string) Action {
	a.Cluster = command
	return a
}

// GivingUp returns the action as one that is right only if these machines are lost.
func (a Action) GivingUp(hosts ...string) Action {
	a.Lost = strings.Join(hosts, ",")
	return a
}

// Under returns the action with a heading, which may be "", before its text.
func (a Action) Under(heading string) Action {
	a.Text = join(heading, ": ", a.Text)
	return a
}

// String returns the action as a node command shows it.
func (a Action) String() string { return join(join(a.Text, ": ", a.Command), ", ", a.After) }

func join(first, separator, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + separator + second
}
