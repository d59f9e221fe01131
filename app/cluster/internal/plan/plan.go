// Package plan decides what to run on which host. A plan is a pure function of the file and of
// what the hosts report: this package does no I/O, and keeps no state between runs.
//
// A plan only orders commands that a person could type. Each finished plan is checked against the
// invariants, and each node still decides whether its command is safe.
package plan

import (
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/check"
	"github.com/hactl/hactl/phases/reach"
)

// Plan is a list of stages, each of which begins when the previous one has ended.
type Plan struct {
	Stages []Stage `json:"stages"`
	// Skipped is what the file asks for, but cannot be done now.
	Skipped []phases.Finding `json:"skipped,omitempty"`
	Notes   []string         `json:"notes,omitempty"`
	// Target is what the cluster on the hosts says about itself, nil if there is none.
	Target *Identity `json:"target,omitempty"`
	// Downgrades has a line for each program that gets a lower version.
	Downgrades []string `json:"downgrades,omitempty"`
	// Check is the proof that pods work, once the plan has run.
	Check *check.Result `json:"check,omitempty"`

	// Broken is what Check has found, and was broken before the run too.
	Broken []phases.Finding `json:"-"`
	// Preliminary is the number of stages that come before the first change to the cluster.
	Preliminary int `json:"-"`
	// Baseline is the check before the first change, nil if there is none.
	Baseline *Step `json:"-"`
	// Caveats are those notes that still hold after the run, although no later plan has them.
	Caveats []string `json:"-"`
	// Observers are the control planes to ask for the cluster's status.
	Observers []string `json:"-"`
	// Endpoint is where hosts join.
	Endpoint config.HostPort `json:"-"`
}

// Stage is a set of tasks, at most one for each host.
type Stage struct {
	Name  string `json:"name"`
	Pace  Pace   `json:"pace"`
	Tasks []Task `json:"tasks"`

	OnFailure OnFailure `json:"-"`
	// KeyFile is where control planes keep the secret of a Staged CA rotation. Resumes says that
	// the rotation has begun already.
	KeyFile string `json:"-"`
	Resumes bool   `json:"-"`
}

// Pace says when the tasks of a stage begin.
type Pace string

const (
	// Parallel tasks all begin at once.
	Parallel Pace = "parallel"
	// Serial tasks run one after the other.
	Serial Pace = "serial"
	// Rolling tasks disrupt their hosts. They run one at a time, and for workers then in waves,
	// each when the cluster has recovered from the previous one.
	Rolling Pace = "rolling"
)

// OnFailure says whether a stage still runs after a task has failed.
type OnFailure int

const (
	// Stop skips the stage.
	Stop OnFailure = iota
	// SpareWorkers runs it if only workers have failed, without those.
	SpareWorkers
	// CleanUp always runs it.
	CleanUp
)

// Task is a sequence of steps for the sake of one host. Some of them may run on other hosts.
type Task struct {
	Host   string    `json:"host"`
	Role   spec.Role `json:"role"`
	Reason string    `json:"reason"`
	Steps  []Step    `json:"steps"`

	// Canary says that pods are checked after this Rolling task, whatever its role. Undo runs if the
	// node does not become Ready again, or if that check or the one after a wave of workers fails.
	Canary bool   `json:"-"`
	Undo   []Step `json:"-"`
}

// Step is one action on one host.
type Step struct {
	Host    string   `json:"host"`
	Action  Action   `json:"action"`
	Command []string `json:"command,omitempty"`
	// Path is the file to write. Source is where its content is: on SourceHost, or else locally.
	Path       string `json:"path,omitempty"`
	Source     string `json:"source,omitempty"`
	SourceHost string `json:"sourceHost,omitempty"`

	// Input is the standard input of Command, or the content of Path. It may be secret.
	Input []byte `json:"-"`
	// Partial accepts a result with a failing exit code, because later steps do the rest.
	Partial bool `json:"-"`
	// Mute is part of a warning that is right for the command alone, but not within this plan.
	Mute string `json:"-"`
	// BootID is that of the boot which Reboot ends.
	BootID string `json:"-"`
	// Ready names the nodes that Await waits for, or Check checks.
	Ready []string `json:"-"`
	// Orders are what the hosts do in Try, by name.
	Orders map[string]*reach.Order `json:"-"`
	// Parts are the files that Load writes.
	Parts []Part `json:"-"`

	// Mode is that of Path; zero means 0600.
	Mode fs.FileMode `json:"-"`
	// Chart is the one whose archive Write needs as its Input, which is fetched after the planning.
	Chart *spec.Chart `json:"-"`

	restarts bool // it may restart the host or its components
	reach    extent
}

// extent says which pods a step can break, if that does not follow from its command.
type extent int

const (
	noPods extent = iota + 1
	somePods
	allPods // as a change of the pod network can
)

// Part is a file from a bundle. Write writes the same content each time.
type Part struct {
	Path   string
	Write  func(io.Writer) error
	SHA256 func() (string, error)
}

// Action is a kind of step.
type Action string

// The actions.
const (
	Run        Action = "run"         // runs Command
	Install    Action = "install"     // installs this version of hactl
	Write      Action = "write"       // writes Input to Path
	Upload     Action = "upload"      // streams a large local file to Path
	Load       Action = "load"        // streams Parts into the directory Path
	Copy       Action = "copy"        // copies a file from another host to Path
	Export     Action = "export"      // runs Command, after removing what an earlier attempt has left at Path
	Invite     Action = "invite"      // runs Command, and keeps the token that it creates
	Join       Action = "join"        // runs Command with a configuration that has the token
	Revoke     Action = "revoke"      // runs Command with the token's ID as a further argument
	Discard    Action = "discard"     // runs Command, which may find its tokens deleted already
	Forget     Action = "forget"      // runs Command, which may find the task's host removed already
	Reboot     Action = "reboot"      // runs Command, and waits for the next boot
	Await      Action = "await"       // waits until the nodes in Ready are
	AwaitNodes Action = "await-nodes" // waits until the nodes in Ready exist
	AwaitAPI   Action = "await-api"   // waits until all API servers and etcd members work

	Lend         Action = "lend"          // runs Command, and writes the kubeconfig that it issues to Path on the task's host
	AwaitKubelet Action = "await-kubelet" // waits until the kubelet has a valid certificate

	Try   Action = "try-network" // lets the hosts in Orders send to each other
	Check Action = "check"       // proves that pods work on the nodes in Ready
)

func (s Step) muting(warning string) Step {
	s.Mute = warning
	return s
}

// Title names a step in a few words.
func (s Step) Title() string {
	switch s.Action {
	case Install:
		return "install hactl"
	case Write, Upload:
		return "write " + s.Path
	case Load:
		return "copy software to " + s.Path
	case Copy:
		return "copy " + s.Path + " from " + s.SourceHost
	case Await:
		return "wait until the nodes are Ready"
	case AwaitNodes:
		return "wait until the nodes have registered"
	case Try:
		return "try ports, MTU and virtual address"
	case Check:
		return "check that pods work"
	case AwaitKubelet:
		return "wait for a new certificate"
	case AwaitAPI:
		return "wait for the control plane"
	}
	words := s.Command
	switch {
	case s.runs("hactl", "node", "chart"):
		words = words[:4]
	case s.runs("kubectl", "label"), s.runs("kubectl", "taint"):
		words = words[:2]
	}
	if i := slices.IndexFunc(words, func(w string) bool { return strings.HasPrefix(w, "-") }); i > 0 {
		words = words[:i]
	}
	return strings.TrimPrefix(strings.Join(words, " "), "hactl ")
}

// Steps returns the number of steps.
func (s Stage) Steps() (n int) {
	for _, t := range s.Tasks {
		n += len(t.Steps)
	}
	return n
}
