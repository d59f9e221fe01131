package step

import (
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/phases/machine/trynetwork"
)

// Step is one action on one host. Only the functions of plan/draft.go make one, and each of them asks
// for the step's effects.
type Step struct {
	Host    string   `json:"host"`
	Action  Action   `json:"action"`
	Command []string `json:"command,omitempty"`
	Effects []Effect `json:"effects"`
	// Path is the file to write. Source is where its content is: on SourceHost, or else locally.
	Path       string `json:"path,omitempty"`
	Source     string `json:"source,omitempty"`
	SourceHost string `json:"sourceHost,omitempty"`
	// Feed is the command on SourceHost whose output Pipe reads.
	Feed []string `json:"feed,omitempty"`
	// DrainChecks are those that AwaitChecks runs.
	DrainChecks []spec.DrainCheck `json:"drainChecks,omitempty"`

	// Changes go into the summary of the plan.
	Changes []Change `json:"-"`
	// Input is the standard input of Command, or the content of Path. It may be secret.
	Input []byte `json:"-"`
	// SHA256 is the sum of a Source that Upload takes from SourceHost.
	SHA256 string `json:"-"`
	// Partial accepts a result with a failing exit code, because later steps do the rest.
	Partial bool `json:"-"`
	// Optional says that its failure is only a warning.
	Optional bool `json:"-"`
	// EndsStage says that the rest of the stage is left out if this Optional step fails.
	EndsStage bool `json:"-"`
	// Gate says that no cluster is created before this step has succeeded.
	Gate bool `json:"-"`
	// Mute is the code of a warning that is right for the command alone, but not within this plan.
	Mute string `json:"-"`
	// BootID is that of the boot which Reboot ends.
	BootID string `json:"-"`
	// Ready names the nodes that Await waits for, or Check checks.
	Ready []string `json:"-"`
	// Since is when the earliest Node that counts as new for Register was created.
	Since time.Time `json:"-"`
	// Drained names the nodes that an earlier run has drained, and that are not back when AwaitChecks runs.
	Drained []string `json:"-"`
	// Tokens are the IDs of those that Discard deletes.
	Tokens []string `json:"-"`
	// Heirs are the hosts that may get files in HandOver, the preferred one first.
	Heirs []string `json:"-"`
	// Orders are what the hosts do in Try, by name.
	Orders map[string]*trynetwork.Order `json:"-"`
	// Parts are the files that Load writes.
	Parts []Part `json:"-"`

	// Mode is that of Path; zero means 0600.
	Mode fs.FileMode `json:"-"`
	// Chart is the one whose archive Write needs as its Input, which is fetched after the planning.
	Chart *spec.Chart `json:"-"`

	// Patience is how long a Run that fails is repeated, or how long AwaitProvider waits.
	Patience time.Duration `json:"-"`
	// Workload is the one, or the release, whose pods Command waits for; it is zero for other steps.
	Workload Workload `json:"-"`

	// title replaces the first words of Command in Title.
	title string
}

// Workload stands for the pods of a namespace whose names contain its own.
type Workload struct{ Namespace, Name string }

// Part is a file from a bundle. Write writes the same content each time.
type Part struct {
	Path    string
	Write   func(io.Writer) error
	Measure func() (Content, error)
	// Compresses says that compressing it is worth the time.
	Compresses bool
	// Without is set for images. It returns the part for a host that has the layers with these digests.
	Without func(digests []string) Part
}

// Content describes what a Part writes.
type Content struct {
	SHA256 string
	Size   int64
}

// Action says how a step is carried out.
type Action string

// The actions.
const (
	Run        Action = "run"         // runs Command
	Install    Action = "install"     // installs this version of hactl
	Write      Action = "write"       // writes Input to Path
	Upload     Action = "upload"      // streams a large file to Path
	Load       Action = "load"        // streams Parts into the directory Path
	Copy       Action = "copy"        // copies a file from another host to Path
	Export     Action = "export"      // runs Command, after removing what an earlier attempt has left at Path
	Invite     Action = "invite"      // runs Command, and keeps the token that it creates
	Join       Action = "join"        // writes the endpoint and the CA to Path, and runs Command with a configuration that has the token
	Revoke     Action = "revoke"      // runs Command with the token's ID as a further argument
	Discard    Action = "discard"     // runs Command, which may find its tokens deleted already
	Forget     Action = "forget"      // runs Command, which may find the task's host removed already
	Reboot     Action = "reboot"      // runs Command, and waits for the next boot
	Await      Action = "await"       // waits until the nodes in Ready are
	AwaitNodes Action = "await-nodes" // waits until the nodes in Ready exist
	AwaitAPI   Action = "await-api"   // waits until all API servers and etcd members work

	Pipe     Action = "pipe"     // runs Command with the output of Feed as its input
	Register Action = "register" // runs Command until it prints the nodes in Ready

	Survey    Action = "survey"     // runs Command, and keeps where its result says that the chosen data has pods
	ListPods  Action = "list-pods"  // runs Command, and keeps the pods that it prints
	EndPods   Action = "end-pods"   // runs Command with those pods as its input
	EndStrays Action = "end-strays" // does the same with those of them that the chosen data does not have there

	Lend         Action = "lend"          // runs Command, and writes the kubeconfig that it issues to Path on the task's host
	AwaitKubelet Action = "await-kubelet" // waits until the kubelet has a valid certificate

	AwaitProvider Action = "await-provider" // runs Command until it prints no Node as uninitialized
	CheckNetwork  Action = "check-network"  // fails if a path is broken that worked before the run

	Forecast       Action = "forecast"        // runs Command, and keeps what it says of the task's workloads
	Drain          Action = "drain"           // runs Command while no other drain runs
	AwaitWorkloads Action = "await-workloads" // runs Command with that forecast as its input
	AwaitChecks    Action = "await-checks"    // repeats DrainChecks for the task's host until they pass steadily
	Pull           Action = "pull"            // starts Command, and neither waits for it nor minds its failure

	AwaitOthers Action = "await-others" // waits until the control plane works, and lacks the task's host
	HandOver    Action = "hand-over"    // moves the files of which the host has the last copy to Heirs
	Wipe        Action = "wipe"         // runs Command, and reports what it says that the host has kept

	Try   Action = "try-network" // lets the hosts in Orders send to each other
	Check Action = "check"       // proves that pods work on the nodes in Ready
)

// Also adds effects.
func (s Step) Also(effects ...Declaration) Step {
	s.Effects = slices.Clip(s.Effects)
	for _, e := range effects {
		s.Effects = append(s.Effects, e.effect())
	}
	return s
}

// As sets the action.
func (s Step) As(a Action) Step {
	s.Action = a
	return s
}

// With appends arguments to the command.
func (s Step) With(args ...string) Step {
	s.Command = slices.Concat(s.Command, args)
	return s
}

// Reading sets the input.
func (s Step) Reading(input []byte) Step {
	s.Input = input
	return s
}

// Muting hides a warning of the command.
func (s Step) Muting(warningCode string) Step {
	s.Mute = warningCode
	return s
}

// Titled sets what Title returns.
func (s Step) Titled(title string) Step {
	s.title = title
	return s
}

// Title names a step in a few words, for people only.
func (s Step) Title() string {
	if s.title != "" {
		return s.title
	}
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
	case AwaitNodes, Register:
		return "wait until the nodes have registered"
	case Try:
		return "try ports, MTU and virtual address"
	case Check:
		return "check that pods work"
	case CheckNetwork:
		return "check that the network is no worse"
	case AwaitKubelet:
		return "wait for a new certificate"
	case AwaitAPI:
		return "wait for the control plane"
	}
	words := s.Command
	firstFlag := slices.IndexFunc(words, func(w string) bool { return strings.HasPrefix(w, "-") })
	if firstFlag > 0 {
		words = words[:firstFlag]
	}
	return strings.TrimPrefix(strings.Join(words, " "), "hactl ")
}

// StagingDir has the new content of files until hactl node reload has tried it.
const StagingDir = "/run/hactl-staged"

// SuppliedKeysDir is in memory, so that the user's keys do not outlast a reboot there.
const SuppliedKeysDir = "/run/hactl-new-keys"
