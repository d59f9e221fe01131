package plan

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
)

// Invariant is something that holds after every step of every plan. No planner checks one: build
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
	// no recovery runs without such a step.
	Proven Invariant = "proven"
)

// Without returns options that leave an invariant unchecked, with which tests prove that they would
// notice its loss.
func Without(o Options, i Invariant) Options {
	o.unchecked = i
	return o
}

// intent is what a command is for, which decides what it may break.
type intent int

const (
	converge intent = iota // makes the cluster match the file, so the two may differ
	maintain               // changes a cluster that matches the file
	rescue                 // must work whatever a worker or a load balancer reports
	rebuild                // a rescue that replaces a control plane which does not work
	destroy
	relocate // follows new addresses, at which nothing is reachable yet
)

// resumeLimit is how long after the creation of its Node a host may say that its join is unfinished.
const resumeLimit = 24 * time.Hour

// violation is a step that breaks an invariant.
type violation struct {
	host  string
	fault *phases.Fault
	// skippable says that the rest of the plan can do without the host.
	skippable bool
}

func (b *builder) checks(i Invariant) bool { return b.options.unchecked != i }

func violates(host, what string, why error, fixes ...string) *violation {
	return &violation{host: host, fault: phases.CodeUnsafe.Fault(what, why, fixes...)}
}

// verify takes a forecast through the finished plan. It returns all hosts that break an invariant
// by themselves, or else the first step that does. State includes the hosts that the plan leaves alone.
func (b *builder) verify(state *State) (found []*violation) {
	f := newForecast(b, state)
	seen := map[string]bool{}
	report := func(v *violation) {
		if v != nil && !seen[v.host] {
			seen[v.host], found = true, append(found, v)
		}
	}
	for _, stage := range b.Stages {
		for _, t := range stage.Tasks {
			for _, s := range t.Steps {
				if len(s.Effects) == 0 {
					return []*violation{violates(s.Host, "this is a bug of hactl: a step of the plan declares no effects", nil)}
				}
				if err := f.followProof(s); err != nil && b.checks(Proven) {
					return []*violation{violates(s.Host, "this is a bug of hactl: "+err.Error(), nil)}
				}
				if s.Action == Try || s.Action == Check {
					continue
				}
				if b.checks(Ownership) {
					report(b.foreign(f.hosts[s.Host]))
				}
				if b.checks(Secrets) {
					report(f.leak(t, s))
					report(f.followKeys(s))
				}
				if b.checks(Versions) {
					f.noteDowngrade(s)
				}
				if v := f.advance(t, s); v != nil && len(found) == 0 {
					return f.withPartners(v)
				}
			}
		}
	}
	b.Downgrades = f.downgrades()
	if len(found) == 0 {
		report(b.verifyAvailability())
	}
	return found
}

// followProof returns an error for a step that breaks the invariant Proven.
func (f *forecast) followProof(s Step) error {
	mayRefuse := s.Has(Rehearses) || s.Action == Try || s.Gate
	resumes := f.state.Hosts[s.Host] != nil && f.state.Hosts[s.Host].Etcd.Recovering // its first run was rehearsed
	switch {
	case mayRefuse && f.destroyed:
		return errors.New("a check comes after a step that gives up data or keys")
	case s.Has(RecoversEtcd) && !slices.Contains(f.rehearsed, s.Host) && !resumes:
		return errors.New("a recovery is not rehearsed")
	case s.Has(Rehearses):
		f.rehearsed = append(f.rehearsed, s.Host)
	}
	f.destroyed = f.destroyed || s.Has(DeletesData, DeletesKey, RecoversEtcd)
	return nil
}

// withPartners extends the violation of an absent load balancer to the other absent ones, so that the
// nodes which still need them do not depend on a single host.
func (b *builder) withPartners(v *violation) []*violation {
	list := []*violation{v}
	for _, h := range b.answering(spec.LoadBalancer) {
		if v.skippable && h.Absent && h.Name != v.host && b.facts(h).LoadBalancer.Running {
			list = append(list, &violation{h.Name, v.fault, true})
		}
	}
	slices.SortFunc(list, func(a, b *violation) int { return strings.Compare(a.host, b.host) })
	return list
}

// advance gives the forecast the effect of a step, and judges the result.
func (f *forecast) advance(t Task, s Step) *violation {
	hadQuorum, before := f.hasQuorum(""), map[string][]way{}
	concernsRoutes := t.Role != spec.Worker || f.servers[t.Host] != nil
	if concernsRoutes {
		for _, r := range f.routes() {
			before[r.key()] = f.ways(r)
		}
	}
	f.apply(s)
	if f.intent == destroy {
		return nil
	}
	if f.checks(Quorum) && hadQuorum {
		if v := f.checkQuorum(t, s); v != nil {
			return v
		}
	}
	if !f.checks(Reachable) || f.intent == rebuild || f.intent == relocate {
		return nil
	}
	if v := f.checkNeeds(s); v != nil || !concernsRoutes {
		return v
	}
	if v := f.checkRoutes(t, before); v != nil {
		return v
	}
	return f.checkOutage(s)
}

func (f *forecast) checkQuorum(t Task, s Step) *violation {
	var down []string
	for _, name := range slices.Sorted(maps.Keys(f.voters)) {
		if !f.voters[name] && name != t.Host {
			down = append(down, name)
		}
	}
	var fixes []string
	why := fmt.Errorf("etcd has %d members", len(f.voters))
	if len(down) > 0 {
		why = fmt.Errorf("%w, and these do not vote: %s", why, phases.Foreign(report.Names(down, report.Most)))
		fixes = []string{"first bring those back; see what is wrong: hactl cluster status"}
	}
	switch {
	case !f.hasQuorum(""):
		return violates(t.Host, "etcd would lose its quorum without it", why, append(fixes, "remove absent: true from "+t.Host)...)
	case s.Has(PausesMember, Reboots) && !f.options.AllowOutage && !f.hasQuorum(s.Host):
		return violates(s.Host, "etcd would have no quorum while it restarts", why, append(fixes, allowOutage)...)
	}
	return nil
}

// leak returns a violation if a step gives a host a secret that it does not need.
func (f *forecast) leak(t Task, s Step) *violation {
	h := f.hosts[s.Host]
	switch s.Action {
	case Write, Copy, Upload:
		isArchive := s.Action == Upload || strings.HasPrefix(s.Path, suppliedKeysDir)
		destination := strings.TrimPrefix(strings.TrimPrefix(s.Path, stagingDir), nodeinfo.IncomingDir)
		if !f.spec.MayHold(h.Role, destination) || isArchive && h.Role != spec.ControlPlane {
			return violates(h.Name, fmt.Sprintf("a host with the role %s must not get %s", h.Role, s.Path), nil, "set role: control-plane for that file")
		}
	case Lend:
		if c := f.state.Cluster; c != nil && !Knows(c.Status, t.Host) {
			v := violates(t.Host, "it asks for a certificate, but is not a node of the cluster", nil,
				"to let it join again, first run there: "+advice.On(t.Host, "hactl reset"))
			v.skippable = true
			return v
		}
	case Join:
		if _, stillListed := f.uses[h.Name]; stillListed && !f.lost(h) && f.joinedLongAgo(h) {
			v := violates(h.Name, "it asks for a token to finish its join, but its Node is older than a day",
				errors.New("a token could get it the certificate of any node"),
				"if you trust it: hactl cluster apply --lost "+h.Name, "otherwise, "+advice.GiveUp(h.Name))
			v.skippable = h.Role == spec.Worker
			return v
		}
	}
	return nil
}

func (f *forecast) joinedLongAgo(h spec.Host) bool {
	if f.state.Cluster == nil {
		return false
	}
	node, listed := f.state.Cluster.Nodes[h.Name]
	return listed && (node.CreationTimestamp.IsZero() || f.state.Cluster.Status.At.Sub(node.CreationTimestamp.Time) > resumeLimit)
}
