package observe

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// Examination is a diagnosis, with the reasons for what it lacks.
type Examination struct {
	diagnosis.Diagnosis
	// Failures has the errors of the hosts that are connected, but have reported no facts.
	Failures map[string]error
	// Report is the status of a control plane. Unavailable says why it is nil, or only partial.
	Report      *health.Status
	Unavailable error
	// Split is nil if the members of etcd are one cluster.
	Split *split.Split
	// Obstacle has the advice for a split or an unfinished recovery, and is nil without either.
	Obstacle *faults.Finding

	// OwnsLock says that the run which asks is the one that holds the control planes.
	OwnsLock bool

	clocks map[string]view.Clock // by host
	// asked is when the Search began that has made it.
	asked fleet.Moment
}

// Examine lets each host look for its damage, and one control plane for that of the cluster's
// objects. It waits for no command that is running.
func Examine(ctx context.Context, f *fleet.Fleet, s *spec.Spec) *Examination {
	e := &Examination{Diagnosis: diagnosis.Diagnosis{Spec: s, Hosts: map[string]*nodeinfo.Facts{}}, Failures: map[string]error{}}
	e.Answers, e.clocks = f.Answers, map[string]view.Clock{}
	present := slices.DeleteFunc(slices.Clone(f.Hosts), func(h *fleet.Host) bool { return h.Absent })
	var cluster sync.WaitGroup
	cluster.Go(func() { e.examineCluster(ctx, f) })
	var mu sync.Mutex
	fleet.Each(present, func(h *fleet.Host) {
		args := []string{"node", "facts", "--diagnose", string(plan.HostScope(h.Host))}
		if h.Role == spec.Etcd {
			args = append(args, view.EtcdCAKey)
		}
		if h.Role.IsNode() {
			args = append(args, plan.IdentityKey, "--software")
		}
		args = append(args, s.SharedFiles(h.Host)...)
		asked := time.Now()
		facts, err := askFacts(ctx, s, h, args...)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			e.Failures[h.Name] = err
			return
		}
		e.Hosts[h.Name], e.clocks[h.Name] = facts, view.ReadClock(asked, facts.Time, time.Now())
	})
	cluster.Wait()
	e.examineSplit(ctx, f)
	return e
}

// ForRepair is Examine with the state that a plan needs. It waits for node commands that are still running.
// Suspects are damage that only a check has shown.
func ForRepair(ctx context.Context, f *fleet.Fleet, s *spec.Spec, suspects []nodeinfo.Damage) (*view.State, *Examination, error) {
	e := Examine(ctx, f, s)
	if slices.ContainsFunc(f.Hosts, func(h *fleet.Host) bool { return e.Hosts[h.Name] != nil && e.Hosts[h.Name].Busy != "" }) {
		if _, err := State(ctx, f, s, repairQuestions()); err != nil {
			return nil, nil, err
		}
		e = Examine(ctx, f, s)
	}
	for _, d := range suspects {
		if facts := e.Hosts[d.Node]; facts != nil {
			facts.Damage = append(facts.Damage, d)
		}
	}
	o := &observer{fleet: f, spec: s, asks: repairQuestions(), partial: e.Report}
	o.state = view.State{
		Hosts: map[string]*view.HostState{}, Silent: map[string]string{}, Faults: map[string]*faults.Fault{}, Unavailable: e.Unavailable,
	}
	fleet.Each(f.Hosts, func(h *fleet.Host) {
		facts := e.Hosts[h.Name]
		if s.OpenFirewall && facts != nil && facts.Firewall != "" && o.firewallClosed(ctx, h, facts.LoadBalancer) {
			facts.Damage = append(facts.Damage, nodeinfo.Damage{
				Kind: nodeinfo.KindFirewall, Thing: facts.Firewall, Condition: nodeinfo.Changed, Remedies: []nodeinfo.Remedy{nodeinfo.Open},
				Evidence: []string{"it lacks ports of this host's role, although the file has openFirewall"},
			})
		}
	})
	unusable := maps.Clone(e.Failures)
	maps.Copy(unusable, f.Silent)
	for _, h := range f.Hosts {
		if facts := e.Hosts[h.Name]; facts != nil && facts.Busy != "" {
			unusable[h.Name] = faults.CodeTimeout.Fault("another command is still running: "+textfile.Foreign(facts.Busy), nil, "wait for it, or stop it")
		} else if facts != nil {
			o.state.Hosts[h.Name] = &view.HostState{Facts: *facts, Installed: h.Installed(), Offered: h.Build, Clock: e.clocks[h.Name]}
		}
	}
	for name, err := range unusable {
		if o.state.Silent[name] = err.Error(); !fleet.IsSilence(err) {
			o.state.Faults[name] = failure.AsFault(err)
		}
	}
	if e.Status != nil {
		o.state.Cluster = &view.Cluster{Via: e.Examiner, Status: e.Status}
	}
	if e.Obstacle == nil {
		o.etcd(ctx) // its members tell a reinstalled host from a new one
	}
	if len(e.Damage()) > 0 && e.Obstacle == nil { // only a plan with steps needs more
		if e.Status != nil {
			_ = o.identity(ctx, f.Host(e.Examiner)) // without it, the hosts' files say which cluster this is
		}
		if slices.ContainsFunc(e.Damage(), func(d nodeinfo.Damage) bool { return d.Has(nodeinfo.Join) }) {
			err := o.nodes(ctx, f.Host(e.Examiner))
			if err != nil {
				return nil, nil, failure.On(e.Examiner, err)
			}
		}
		addWitnesses(ctx, f, s, &o.state)
	}
	o.judgeAPI()
	return &o.state, e, context.Cause(ctx)
}

func (e *Examination) examineCluster(ctx context.Context, f *fleet.Fleet) {
	var via *fleet.Host
	e.Report, via, e.Unavailable = firstStatus(ctx, planesOf(f), "status", "--diagnose-objects")
	if e.Report == nil {
		return
	}
	// Even a status that the API has refused may name the binding that is missing.
	e.Objects, e.Examiner = e.Report.Damage, e.Report.Node
	if via == nil {
		return
	}
	e.Status, e.Examiner = e.Report, via.Name
	e.readLabels(ctx, f, via)
}

func (e *Examination) readLabels(ctx context.Context, f *fleet.Fleet, via *fleet.Host) {
	if !slices.ContainsFunc(e.Spec.Hosts, func(h spec.Host) bool { return len(e.Spec.Labeling(h).Lasting) > 0 }) {
		return
	}
	o := &observer{fleet: f, spec: e.Spec, state: view.State{Cluster: &view.Cluster{}}}
	o.state.Hosts = map[string]*view.HostState{}
	if o.nodes(ctx, via) == nil && o.ownObjects(ctx, via) == nil { // what cannot be read is not known to be lost
		e.Nodes, e.LabelRecord = o.state.Cluster.Nodes, o.state.Cluster.LabelRecord
	}
}
