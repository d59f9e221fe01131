// Package verify checks a finished plan against the invariants. It reads only the effects of the steps
// and the view, and knows nothing of how the plan was made.
package verify

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Invariant is something that holds after every step of every plan. No planner checks one: Check
// does, on the finished plan.
type Invariant string

// The invariants.
const (
	// Reachable: the endpoint, and the address that each Node uses, lead to a running API server.
	Reachable Invariant = "reachable"
	// Quorum: etcd keeps its quorum.
	Quorum Invariant = "quorum"
	// Ownership: each host that changes belongs to the file's cluster, or to none.
	Ownership Invariant = "ownership"
	// Versions: each lower version of Kubernetes, hactl or the hosts' software is in Plan.Downgrades.
	Versions Invariant = "versions"
	// Secrets: a key or a token goes only to a host that needs it, and the last copy of a key stays.
	Secrets Invariant = "secrets"
	// Available: an application that was available stays so. One that cannot, by its own design, is in
	// Plan.Consequences, and a volume that leaves with its host is in Plan.DataLoss.
	Available Invariant = "available"
	// Proven: each step that is there to refuse runs before the first one that gives up data or keys, and
	// no recovery runs without such a step. A host is wiped only after the others have worked without it.
	Proven Invariant = "proven"
)

// resumeLimit is how long after the creation of its Node a host may say that its join is unfinished.
const resumeLimit = 24 * time.Hour

// Violation is a step that breaks an invariant.
type Violation struct {
	Host  string
	Fault *faults.Fault
	// Skippable says that the rest of the plan can do without the host.
	Skippable bool
}

// checker holds a plan against a view.
type checker struct {
	*view.View
	plan      *step.Plan
	unchecked Invariant
}

func (c *checker) checks(i Invariant) bool { return c.unchecked != i }

func (c *checker) note(format string, args ...any) {
	step.AddNote(c.plan, fmt.Sprintf(format, args...))
}

// Violates returns the refusal of a host.
func Violates(host, what string, why error, fixes ...string) *Violation {
	return &Violation{Host: host, Fault: faults.CodeUnsafe.Fault(what, why, fixes...)}
}

// Check takes a forecast through a finished plan. It returns all hosts that break an invariant by
// themselves, or else the first step that does. It adds to the plan what the user has to accept or
// know: downgrades, consequences, lost data and notes.
// Only tests leave an invariant unchecked, to prove that they would notice its loss.
func Check(unchecked Invariant, v *view.View, p *step.Plan) (found []*Violation) {
	c := &checker{View: v, plan: p, unchecked: unchecked}
	f := newForecast(c)
	seen := map[string]bool{}
	report := func(v *Violation) {
		if v != nil && !seen[v.Host] {
			seen[v.Host], found = true, append(found, v)
		}
	}
	for _, stage := range c.plan.Stages {
		for _, t := range stage.Tasks {
			for _, s := range t.Steps {
				if len(s.Effects) == 0 {
					return []*Violation{Violates(s.Host, "this is a bug of hactl: a step of the plan declares no effects", nil)}
				}
				if err := f.followProof(s); err != nil && c.checks(Proven) {
					return []*Violation{Violates(s.Host, "this is a bug of hactl: "+err.Error(), nil)}
				}
				if s.Action == step.Try || s.Action == step.Check {
					continue
				}
				if c.checks(Ownership) {
					report(c.foreign(f.hosts[s.Host]))
				}
				if c.checks(Secrets) {
					report(f.leak(t, s))
					report(f.followKeys(s))
				}
				if c.checks(Versions) {
					f.noteDowngrade(s)
				}
				if v := f.advance(t, s); v != nil && len(found) == 0 {
					return f.withPartners(v)
				}
			}
		}
	}
	c.plan.Downgrades = f.downgrades()
	if len(found) == 0 {
		report(c.verifyAvailability())
	}
	return found
}

// followProof returns an error for a step that breaks the invariant Proven.
func (f *forecast) followProof(s step.Step) error {
	mayRefuse := s.Has(step.Rehearses) || s.Action == step.Try || s.Gate
	isUnproven := s.Action == step.Wipe && !slices.Contains(f.spared, s.Host)
	resumes := f.Observed.Hosts[s.Host] != nil && f.Observed.Hosts[s.Host].Etcd.Recovering // its first run was rehearsed
	switch {
	case mayRefuse && f.destroyed:
		return errors.New("a check comes after a step that gives up data or keys")
	case s.Has(step.RecoversEtcd) && !slices.Contains(f.rehearsed, s.Host) && !resumes:
		return errors.New("a recovery is not rehearsed")
	case isUnproven:
		return errors.New("a host is wiped before the others have worked without it, and have got its last copies")
	case s.Action == step.HandOver && f.previous == step.AwaitOthers:
		f.spared = append(f.spared, s.Host)
	case s.Has(step.Rehearses):
		f.rehearsed = append(f.rehearsed, s.Host)
	}
	f.previous = s.Action
	f.destroyed = f.destroyed || s.Has(step.DeletesData, step.DeletesKey, step.RecoversEtcd)
	return nil
}

// withPartners extends the violation of an absent load balancer to the other absent ones, so that the
// nodes which still need them do not depend on a single host.
func (c *checker) withPartners(v *Violation) []*Violation {
	list := []*Violation{v}
	for _, h := range c.Answering(spec.LoadBalancer) {
		if v.Skippable && h.Absent && h.Name != v.Host && c.Facts(h).LoadBalancer.Running {
			list = append(list, &Violation{Host: h.Name, Fault: v.Fault, Skippable: true})
		}
	}
	slices.SortFunc(list, func(a, b *Violation) int { return strings.Compare(a.Host, b.Host) })
	return list
}

// advance gives the forecast the effect of a step, and judges the result.
func (f *forecast) advance(t step.Task, s step.Step) *Violation {
	members, before := f.etcd, map[string]survival.Picture{}
	concernsRoutes := t.Role != spec.Worker || f.servers[t.Host] != nil
	if concernsRoutes {
		for _, r := range f.routes() {
			before[r.key()] = f.picture(r)
		}
	}
	f.apply(s)
	if f.Intent == view.Destroy {
		return nil
	}
	if f.checks(Quorum) {
		if v := f.checkQuorum(t, s, members); v != nil {
			return v
		}
	}
	if !f.checks(Reachable) || f.Intent == view.Rebuild || f.Intent == view.Relocate {
		return nil
	}
	if v := f.checkNeeds(s); v != nil || !concernsRoutes {
		return v
	}
	if v := f.checkRoutes(t, s, before); v != nil {
		return v
	}
	return f.checkOutage(s)
}

// leak returns a violation if a step gives a host a secret that it does not need.
func (f *forecast) leak(t step.Task, s step.Step) *Violation {
	h := f.hosts[s.Host]
	switch s.Action {
	case step.Write, step.Copy, step.Upload:
		isArchive := s.Action == step.Upload || strings.HasPrefix(s.Path, step.SuppliedKeysDir)
		destination := strings.TrimPrefix(strings.TrimPrefix(s.Path, step.StagingDir), nodeinfo.IncomingDir)
		restoresSnapshot := h.Role == spec.Etcd && s.Action == step.Upload && f.Intent == view.Rebuild
		needsArchive := h.Role == spec.ControlPlane || restoresSnapshot
		if !f.Spec.MayHold(h.Role, destination) || isArchive && !needsArchive {
			return Violates(h.Name, fmt.Sprintf("a host with the role %s must not get %s", h.Role, s.Path), nil, "set role: control-plane for that file")
		}
	case step.HandOver:
		for _, name := range s.Heirs {
			heir := f.hosts[name]
			mayHold := heir.Role == spec.ControlPlane || heir.Role == h.Role
			if !mayHold || heir.Absent {
				return Violates(name, "this is a bug of hactl: it must not get the snapshots and keys of "+h.Name, nil)
			}
		}
	case step.Lend:
		if c := f.Observed.Cluster; c != nil && !view.Knows(c.Status, t.Host) {
			v := Violates(t.Host, "it asks for a certificate, but is not a node of the cluster", nil,
				"to let it join again, first run there: "+advice.On(t.Host, "hactl reset"))
			v.Skippable = true
			return v
		}
	case step.Join:
		if _, stillListed := f.uses[h.Name]; stillListed && !f.Lost(h) && f.joinedLongAgo(h) {
			v := Violates(h.Name, "it asks for a token to finish its join, but its Node is older than a day",
				errors.New("a token could get it the certificate of any node"),
				"if you trust it: hactl cluster apply --lost "+h.Name, "otherwise, "+advice.GiveUp(h.Name))
			v.Skippable = h.Role == spec.Worker
			return v
		}
	}
	return nil
}

func (f *forecast) joinedLongAgo(h spec.Host) bool {
	if f.Observed.Cluster == nil {
		return false
	}
	node, listed := f.Observed.Cluster.Nodes[h.Name]
	return listed && (node.CreationTimestamp.IsZero() || f.Observed.Cluster.Status.At.Sub(node.CreationTimestamp.Time) > resumeLimit)
}

func where[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return !keep(item) })
}
