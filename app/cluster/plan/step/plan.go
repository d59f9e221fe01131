// Package step has the data of a plan: stages, tasks, steps and their effects. It decides nothing.
package step

import (
	"cmp"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health/check"
)

// Plan is a list of stages, each of which begins when the previous one has ended.
type Plan struct {
	// recoveryMark is set in the plan of a recovery.
	recoveryMark string
	restores     bool

	Stages []Stage `json:"stages"`
	// Changes say what the stages are for, and Cost what they do to the cluster. A plan without stages has neither.
	Changes []Change `json:"changes,omitempty"`
	Cost    *Cost    `json:"cost,omitempty"`
	// Skipped is what the file asks for, but cannot be done now.
	Skipped []faults.Finding `json:"skipped,omitempty"`
	Notes   []string         `json:"notes,omitempty"`
	// Left is what hactl has installed and the file no longer has, until an apply has reported it. Nothing deletes it.
	Left []faults.Finding `json:"leftOver,omitempty"`
	// Target is what the cluster on the hosts says about itself, nil if there is none.
	Target *Identity `json:"target,omitempty"`
	// Downgrades has a line for each program that gets a lower version.
	Downgrades []string `json:"downgrades,omitempty"`
	// Takeovers has a line for each release or manifest that the plan takes from someone else.
	Takeovers []string `json:"takeovers,omitempty"`
	// Overrides has a line for each change of someone else's that the plan undoes.
	Overrides []string `json:"overrides,omitempty"`
	// Consequences has a line for each workload that a drain takes down or leaves smaller.
	Consequences []string `json:"consequences,omitempty"`
	// DataLoss has a line for each volume whose only copy is on a host that the plan removes.
	DataLoss []string `json:"dataLoss,omitempty"`
	// Moves are the addresses that the plan replaces.
	Moves []nodeinfo.Move `json:"moves,omitempty"`
	// Continues says that the rest of the file can only be planned once this plan has run.
	Continues bool `json:"continues,omitempty"`
	// Baseline is the check before the first change, nil if there is none.
	Baseline *Step `json:"baseline,omitempty"`
	// Check is the proof that pods work, once the plan has run.
	Check *check.Result `json:"check,omitempty"`

	// Broken is what Check has found, and was broken before the run too.
	Broken []faults.Finding `json:"-"`
	// Preliminary is the number of stages that come before the first change to the cluster.
	Preliminary int `json:"-"`
	// Questions must be answered in Cluster.Drains, and the plan be made again, before it runs.
	Questions Questions `json:"-"`
	// Suspects are the nodes with SuspectFile.
	Suspects []string `json:"-"`
	// HasNoSuspectNode says that no Node had SuspectAnnotation before the run.
	HasNoSuspectNode bool `json:"-"`
	// BadWorkers were silent or not Ready before the run, through no fault of an earlier one.
	BadWorkers []string `json:"-"`
	// ClientsMayWait says that a restart may leave the endpoint without a server for a while.
	ClientsMayWait bool `json:"-"`
	// Regardless says that the run goes on whatever happens to applications.
	Regardless bool `json:"-"`
	// Rescues says that the run goes on without a worker or a load balancer that fails.
	Rescues bool `json:"-"`
	// Caveats are those notes that still hold after the run, although no later plan has them.
	Caveats []string `json:"-"`
	// LacksPodNetwork says that the check has found none.
	LacksPodNetwork bool `json:"-"`
	// Settled is what the record may forget once an apply has reported Left.
	Settled spec.Inventory `json:"-"`
	// Postponed are the addons that Skipped has.
	Postponed []Addon `json:"-"`
	fixes     Fixes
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
	// Addon is set for a stage whose failure stops only the stages that have it in Needs.
	Addon Addon   `json:"-"`
	Needs []Addon `json:"-"`
	// Summary is the line of the whole stage in the summary, if its steps have none.
	Summary string `json:"-"`
	// WayOn, if there is one, is how to go on after a failure in this stage or a later one.
	WayOn []string `json:"-"`
	// Via is set for a stage that needs the endpoint. It is the control plane that tells whether that works.
	Via string `json:"-"`
	// Width is how many Serial tasks run at once; zero means one.
	Width int `json:"-"`
	// Prepares says that the stage gives the hosts hactl, their files and their software.
	Prepares bool `json:"-"`
	// IsDefault says that nobody has asked for the stage, so that a run is done without it.
	IsDefault bool `json:"-"`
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

	// If says when the task runs.
	If Condition `json:"-"`
	// Shortfall, if set, says that a failure stops no other task, and what the result then reports as skipped.
	Shortfall *faults.Finding `json:"-"`
	// Mend, if set, says that a failure stops no other task, and how the user does this one's work.
	Mend []string `json:"-"`
	// RollsBack says that the host takes the change back by itself if it fails.
	RollsBack bool `json:"-"`
	// Canary says that pods are checked after this Rolling task, whatever its role. Undo runs if the
	// node or its workloads do not come back, or if that check or the one after a wave of workers fails.
	Canary bool   `json:"-"`
	Undo   []Step `json:"undo,omitempty"`
	// MixesKubeletTrust says that until all nodes have this change, some API servers may refuse the certificates
	// of some kubelets. Only the final check tries those paths.
	MixesKubeletTrust bool `json:"-"`
	// Zone is that of the host's Node. A wave stays within one.
	Zone string `json:"-"`
	// Alone says that no other task shares a wave with this one.
	Alone bool `json:"-"`
	// TakeBack runs if the change is disproved on this host or on a later one.
	TakeBack []Step `json:"takeBack,omitempty"`
	// AfterFailure puts a drained node back into service if a later step has failed.
	AfterFailure []Step `json:"afterFailure,omitempty"`
}

// Steps returns the number of steps.
func (s Stage) Steps() (n int) {
	for _, t := range s.Tasks {
		n += len(t.Steps)
	}
	return n
}

// Addon names a chart, a manifest or a wait for them, for Stage.Needs and for people.
type Addon string

// Questions are the nodes whose drains a plan must know, to be judged by the invariant Available.
type Questions struct {
	// Nodes includes those that are Leaving.
	Nodes, Leaving []string
	// Flags have the file's exceptions.
	Flags []string
	// Needed says that the plan must not run without the answers.
	Needed bool
}

// Identity is what a cluster says about itself. If its API does not answer, only the name and the
// endpoint are known, or one of them, from the files of its hosts.
type Identity struct {
	Name     string    `json:"name,omitempty"`
	Endpoint string    `json:"endpoint,omitempty"`
	Created  time.Time `json:"created,omitzero"`
	Nodes    []string  `json:"nodes,omitempty"`
	// Unlisted are those of the Nodes that the file does not list.
	Unlisted []string `json:"unlisted,omitempty"`

	// Age is by the clock of a control plane, zero if it is not known.
	Age time.Duration `json:"-"`
}

// UncheckedMark returns what the run writes into UncheckedFile.
func (p *Plan) UncheckedMark() []byte {
	return []byte(cmp.Or(p.recoveryMark, "hactl cluster apply will check this node.\n"))
}

// ChecksWaves reports whether the run relies on checks between its steps to keep a harmful change from
// reaching all nodes.
func (p *Plan) ChecksWaves() bool {
	return slices.ContainsFunc(p.Stages, func(s Stage) bool {
		for i, t := range s.Tasks {
			guardsOthers := i < len(s.Tasks)-1 || len(t.Undo) > 0
			if s.Pace == Rolling && (t.Role == spec.Worker || t.Canary) && !t.Has(RemovesNode) && guardsOthers {
				return true
			}
		}
		return s.Has(AffectsNetwork)
	})
}

// Checks reports whether this is the stage that checks the cluster.
func (s Stage) Checks() bool { return s.Tasks[0].Steps[0].Action == Check }

// CheckStep returns the step that checks the cluster, nil if the plan has none.
func (p *Plan) CheckStep() *Step {
	for _, s := range p.Stages {
		if s.Checks() {
			return &s.Tasks[0].Steps[0]
		}
	}
	return nil
}

// Fixes are what a plan may have to advise after its run.
type Fixes struct {
	// WayOn says how to go on after a failure, once the run has set it; see Stage.WayOn.
	WayOn []string
	// Unlisted says how to reconnect a node that the file does not list, "" if none needs that.
	Unlisted string
}

// FixesOf returns those of a plan, to read or to set.
func FixesOf(p *Plan) *Fixes { return &p.fixes }

// SetRecoveryMark makes a plan that of a recovery, whose UncheckedMark is mark.
func SetRecoveryMark(p *Plan, mark string) { p.recoveryMark = mark }

// SetRestores records that a plan goes back to a snapshot.
func SetRestores(p *Plan) { p.restores = true }

// AddNote adds a note that a plan does not have yet.
func AddNote(p *Plan, note string) {
	if !slices.Contains(p.Notes, note) {
		p.Notes = append(p.Notes, note)
	}
}

// AddCaveat adds a note that still holds after the run.
func AddCaveat(p *Plan, note string) {
	if !slices.Contains(p.Caveats, note) {
		p.Caveats = append(p.Caveats, note)
		p.Notes = append(p.Notes, note)
	}
}

// Restores reports whether a plan goes back to a snapshot, which affects every node and may lack some.
func Restores(p *Plan) bool { return p.restores }
