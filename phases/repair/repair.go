// Package repair finds what is damaged on a machine or among the objects of its cluster, and mends
// it. It renders nothing itself: new files come from the phases that first wrote them.
//
// It prefers what has last worked on this machine to what hactl would write.
// A file counts as damaged only if it cannot do its job, so manual changes that work are kept. A
// timeout is never evidence. Whatever is replaced is moved aside, and no shared key is ever generated.
package repair

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// inspector looks at a machine. It cannot reach the Remedies, and a method that changes something, or offers a cure,
// belongs to Task.
type inspector struct {
	Host host.Host
	Machine
	// Runtime is the one behind Socket, nil on a machine without pods.
	Runtime cri.Runtime
	Now     func() time.Time
	// Healthy gets a health URL of this machine. It returns nil for status 200.
	Healthy func(ctx context.Context, url string) error
}

// Task is the input of Diagnose and Mend. Diagnose needs only the fields before Remedies.
type Task struct {
	inspector
	// Software returns the programs and settings that the preparation of a machine installs.
	Software func(context.Context) []File
	// Kernel reports whether swap is on although the kubelet refuses that, and which modules are missing.
	Kernel func(context.Context) (swap bool, modules []string)
	// UnequippedKernels returns the newer installed kernels that lack these modules. It may be nil.
	UnequippedKernels func(context.Context) []string
	// Refusal returns a *faults.Fault if the machine has lost its address.
	Refusal func(context.Context) error
	// VerifyDatabase reads all of a bbolt file that no program uses. VerifyLog does so for etcd's log.
	VerifyDatabase func(ctx context.Context, file string) error
	VerifyLog      func(dir string) error
	// EmptyCluster reports whether this machine's API server serves a cluster that init has never filled.
	EmptyCluster func(context.Context) bool
	// OwnAPI returns the API as this node sees it. If it is nil, the Node is not examined.
	OwnAPI func(context.Context) kube.API
	// Preflight returns what would keep this machine from becoming a node. It may be nil.
	Preflight func(context.Context) []*faults.Fault
	// Address is that of the default route, or zero.
	Address netip.Addr

	Remedies
	// KeepData leaves the data of etcd and containerd as it is.
	KeepData bool

	// Suspects are the possible causes of a failed check: services whose edits Mend takes back if that lets Check pass, and
	// pods of hactl that it restarts.
	Suspects []string
	// Check returns an error unless pods work on this node. Only Suspects need it.
	Check func(context.Context) error

	// Kept names the places of what Mend has replaced.
	Kept []string

	began time.Time
	tried map[attempt]error
	// cleared are the Suspects that have been mended.
	cleared []string
	// proof is a further condition of each trial, or nil.
	proof func(context.Context) error
}

// Remedies are the phases of other families that Mend uses.
type Remedies struct {
	// Render returns a file as its phase writes it on a machine that lacks it, with the files that
	// must change together with it. It changes nothing.
	Render func(context.Context, File) ([]host.Content, error)
	// PeerFlags returns those that all other control planes run a component with. It may be nil.
	PeerFlags func(ctx context.Context, component string) []string
	// Download installs a missing program.
	Download func(ctx context.Context, program string) error
	// Written follows each change of files, to set their owners.
	Written func(context.Context) error
	// Prepare runs the phase of the machine's preparation with that name.
	Prepare func(ctx context.Context, phase string) error
	// FinalizeKubelet points kubelet.conf at the certificate that the kubelet renews.
	FinalizeKubelet func(context.Context) error
	// UpdateServices installs the copy of hactl that services run.
	UpdateServices func(context.Context) error
	// ReplaceMember gives this machine's etcd member the data of the others, if they have a quorum.
	ReplaceMember func(context.Context) error
	// MarkNode gives this machine's Node its role and its identity.
	MarkNode func(context.Context) error
	// MayStop returns an error if the cluster cannot do without this machine's control plane for a while.
	MayStop func(context.Context) error
	// MoveAddress lets another host take the address that this one holds with kube-vip. It may be nil.
	MoveAddress func(context.Context) error
}

// finding is damage with its cures.
type finding struct {
	nodeinfo.Damage
	// cures has a function for each remedy that this machine can apply.
	cures map[nodeinfo.Remedy]cure
	// isMark says that the damaged thing is the mark of an operation.
	isMark bool
}

type cure func(context.Context) error

func (t *inspector) found(kind nodeinfo.DamageKind, thing string, c nodeinfo.Condition, evidence ...string) *finding {
	return &finding{
		Damage: nodeinfo.Damage{Node: t.Name, Kind: kind, Thing: thing, Condition: c, Evidence: evidence},
		cures:  map[nodeinfo.Remedy]cure{},
	}
}

// with adds a remedy. Its cure is nil if only hactl cluster repair can apply it.
func (f *finding) with(r nodeinfo.Remedy, c cure) *finding {
	f.Remedies = append(f.Remedies, r)
	if c != nil {
		f.cures[r] = c
	}
	return f
}

func (f *finding) orElse(fixes ...string) *finding {
	f.Fix = f.Fix.And(fixes...)
	return f
}

// orRun adds a fix with a command for this machine.
func (f *finding) orRun(text, command string) *finding {
	return f.orAct(faults.Action{Text: text, Command: command})
}

// orLook adds a command for this machine that only helps to find the cause.
func (f *finding) orLook(text, command string) *finding {
	return f.orAct(faults.Here.Look(text, command))
}

func (f *finding) orAct(a faults.Action) *finding {
	f.Fix = f.Fix.With(a)
	return f
}

func (f *finding) breaking(names ...string) *finding {
	for _, name := range names {
		if !slices.Contains(f.Breaks, name) {
			f.Breaks = append(f.Breaks, name)
		}
	}
	return f
}

// findings are in the order of cause and effect.
type findings []*finding

func (list *findings) add(found ...*finding) {
	for _, f := range found {
		if f != nil {
			*list = append(*list, f)
		}
	}
}

// explain reports whether one of the findings makes a unit or a component fail.
func (list findings) explain(name string) bool {
	return slices.ContainsFunc(list, func(f *finding) bool { return slices.Contains(f.Breaks, name) })
}

// Diagnose returns the damage of this machine, each cause before what it may hide. It changes
// nothing. What cannot be read, for lack of rights or of time, is left out.
func (t *Task) Diagnose(ctx context.Context) (list []nodeinfo.Damage) {
	for _, f := range t.diagnose(ctx) {
		list = append(list, f.Damage)
	}
	return list
}

func (t *Task) diagnose(ctx context.Context) (list findings) {
	if fault, lost := errors.AsType[*faults.Fault](t.Refusal(ctx)); lost {
		f := t.found(nodeinfo.KindAddress, "its address", nodeinfo.Missing, fault.Error())
		f.Fix = fault.Fixes
		return append(findings{f}, t.inTheWayOfAMove(ctx)...)
	}
	files, pending := t.Inventory(ctx), t.pending(ctx)
	list.add(t.examineMarks(pending)...)
	list.add(t.examineDisks(ctx)...)
	damaged := t.examineFiles(ctx, files)
	if hidden := t.examineHidden(ctx, files, damaged); hidden != nil { // all else may only follow from it
		return append(list, hidden)
	}
	list.add(damaged...)
	list.add(t.examineKernel(ctx)...)
	list.add(t.examineHostname(ctx, list))
	list.add(t.examineRuntimeData(ctx))
	if t.EtcdService { // its data explains that unit, while a static pod first needs the kubelet
		list.add(t.examineEtcdData(ctx, list))
	}
	for _, unit := range t.Units(ctx) {
		list.add(t.examineService(ctx, unit, files, list))
	}
	if !t.EtcdService {
		list.add(t.examineEtcdData(ctx, list))
	}
	for _, component := range t.components() {
		list.add(t.examineComponent(ctx, component, files, list))
	}
	list.add(t.examineNode(ctx, list))
	list.add(t.examinePodNetwork(ctx, list)...)
	list.add(t.examineSuspects(ctx, files, list)...)
	if ctx.Err() != nil { // some of it may only be unread
		return nil
	}
	return t.unlessUnfinished(ctx, list, pending)
}

// attempt is the use of one remedy for one damage.
type attempt struct {
	thing     string
	condition nodeinfo.Condition
	remedy    nodeinfo.Remedy
}

// mostAttempts ends a repair in which remedies keep undoing each other.
const mostAttempts = 200

// Mend applies one remedy at a time, and examines the machine again after each. A remedy that fails
// becomes evidence of the damage that is left. Other errors are the end of ctx, and one of its own marks.
func (t *Task) Mend(ctx context.Context, o workflow.Options) (mended, left []nodeinfo.Damage, _ error) {
	t.began, t.tried = t.Now(), map[attempt]error{}
	unsettled, mayRetry := false, true
	var list findings
	for range mostAttempts {
		if list = t.diagnose(ctx); ctx.Err() != nil {
			return nil, nil, context.Cause(ctx)
		}
		f, remedy := t.next(list)
		if f == nil && unsettled {
			unsettled = false
			t.settle(ctx, o, list)
			continue
		}
		if f == nil && mayRetry && t.forgetBlocked() {
			mayRetry = false
			continue
		}
		if f == nil {
			break
		}
		err := t.run(ctx, o, string(remedy), f.Thing+": "+remedy.Text(), f.cures[remedy])
		t.tried[attempt{f.Thing, f.Condition, remedy}] = err
		unsettled = true
		if !slices.ContainsFunc(mended, f.Same) && (f.Condition != nodeinfo.Outdated || len(mended) == 0) {
			mended = append(mended, f.Damage)
		}
	}
	for _, f := range list {
		left = append(left, t.withFailures(f))
	}
	mended = slices.DeleteFunc(mended, func(d nodeinfo.Damage) bool { return !d.Mended(left) })
	return mended, left, t.Host.RemoveAll(ctx, nodeinfo.IncomingDir)
}

// next returns the first damage that has an untried remedy, nil if there is none.
func (t *Task) next(list findings) (*finding, nodeinfo.Remedy) {
	for _, f := range list {
		for _, remedy := range f.Remedies {
			_, tried := t.tried[attempt{f.Thing, f.Condition, remedy}]
			isData := f.Kind == nodeinfo.KindEtcdData || f.Kind == nodeinfo.KindRuntimeData
			if !tried && f.cures[remedy] != nil && !(isData && t.KeepData) {
				return f, remedy
			}
		}
	}
	return nil, ""
}

// ErrBlocked marks the error of a remedy that may work once other damage is mended.
var ErrBlocked = errors.New("something else must work first")

// forgetBlocked lets the blocked remedies be tried again, if there are any and another one has worked.
func (t *Task) forgetBlocked() bool {
	var blocked []attempt
	progress := false
	for a, err := range t.tried {
		progress = progress || err == nil
		if errors.Is(err, ErrBlocked) {
			blocked = append(blocked, a)
		}
	}
	if !progress {
		return false
	}
	for _, a := range blocked {
		delete(t.tried, a)
	}
	return len(blocked) > 0
}

// run runs a cure as a phase, and returns its own error.
func (t *Task) run(ctx context.Context, o workflow.Options, name, title string, c cure) error {
	phase := workflow.Phase[Task]{Name: name, Title: title, Apply: func(ctx context.Context, _ *Task) error { return c(ctx) }}
	err := workflow.Run(ctx, []workflow.Phase[Task]{phase}, t, o)
	if inPhase, is := errors.AsType[*faults.PhaseError](err); is {
		return inPhase.Err
	}
	return err
}

// withFailures returns damage with what has become of its remedies.
func (t *Task) withFailures(f *finding) nodeinfo.Damage {
	d := f.Damage
	d.Remedies = nil
	for _, remedy := range f.Remedies {
		err, tried := t.tried[attempt{f.Thing, f.Condition, remedy}]
		if !tried {
			d.Remedies = append(d.Remedies, remedy)
			continue
		}
		if err == nil {
			err = errors.New("it has not helped")
		}
		line, _, _ := strings.Cut(err.Error(), "\n")
		d.Tried = append(d.Tried, fmt.Sprintf("tried to %s: %s", remedy.Text(), line))
		if fault, is := errors.AsType[*faults.Fault](err); is && len(d.Fix) == 0 {
			d.Fix = fault.Fixes
		}
	}
	return d
}
