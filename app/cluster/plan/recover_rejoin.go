package plan

import (
	"maps"
	"path"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

const isStale = "its member belongs to the old etcd"

// dropTimers makes the rest of the plan set up the timers of a host again, which it loses with its member.
func (r *recoverer) dropTimers(h spec.Host) {
	facts := *r.Facts(h)
	facts.Snapshots = nil
	if facts.Defaults[defaults.Snapshots.Name] == nodeinfo.DefaultPresent {
		facts.Defaults = maps.Clone(facts.Defaults)
		delete(facts.Defaults, defaults.Snapshots.Name)
	}
	facts.Renewal = nil
	state := *r.State
	state.Hosts = maps.Clone(state.Hosts)
	state.Hosts[h.Name] = &facts
	r.State = &state
}

func (r *recoverer) outsiders() []spec.Host {
	return where(r.Present(spec.ControlPlane), func(h spec.Host) bool { return !r.members[h.Name] })
}

// prepareRejoin installs software for the version that the survivor runs, which an unfinished
// upgrade may have left behind the file's.
func (r *recoverer) prepareRejoin() {
	cluster := r.Spec.Cluster
	if r.lead.Role == spec.Etcd {
		r.prepare(&cluster, nil)
		return
	}
	if version := r.Facts(r.lead).APIServerVersion; view.IsExactVersion(version) {
		cluster.SetVersion(version)
	}
	r.prepare(&cluster, r.outsiders())
	r.balance(r.Present(spec.LoadBalancer), "it must reach the recovered control plane", where([]spec.Host{r.lead},
		func(h spec.Host) bool { return h.Absent })...)
	r.setLeft(r.stale...)
	r.setJoined(r.lead)
}

// ownsEndpoint reports whether the endpoint is a host's own address, or a name for that.
func (r *recoverer) ownsEndpoint(h spec.Host) bool {
	return h.Address.String() == r.Spec.Cluster.ControlPlaneEndpoint.Host || slices.Contains(r.Facts(h).EndpointAddresses, h.Address)
}

// endpointOwner returns the host without which the endpoint may be down, if that has yet to join.
func (r *recoverer) endpointOwner() *spec.Host {
	owners := where(r.outsiders(), r.ownsEndpoint)
	if len(owners) == 0 || r.lead.Role == spec.Etcd {
		return nil
	}
	return &owners[0]
}

// rejoin resets the stale hosts, and lets all hosts of etcd join the lead.
func (r *recoverer) rejoin() {
	r.removeMembers()
	for _, h := range r.stale {
		r.dropTimers(h)
	}
	if r.lead.Role == spec.Etcd {
		r.rejoinEtcdHosts()
		return
	}
	r.add(step.Stage{Name: "reset", Pace: step.Serial}, tasks(r.stale, isStale, func(h spec.Host) []step.Step {
		// The host is stopped. After its reset, no repeated run would see that its member is still to be removed.
		return slices.Concat([]step.Step{r.forgetAfterReset(h)}, r.resetKeepingKeys(h), r.discardRestore(h))
	})...)
	if seen := r.seen.State; r.State.Cluster == nil && seen.Cluster != nil && slices.Contains(r.kept.Hosts, seen.Cluster.Via) {
		r.deleteLeftTokens(seen)
	}
	owner := r.endpointOwner()
	r.join(&r.Spec.Cluster, r.outsiders())
	if owner != nil { // it cannot join through itself
		r.Endpoint = config.HostPort{Host: r.lead.Address.String(), Port: r.Spec.APIServer(r.lead).Port}
	}
	if owner != nil && !r.ownsEndpoint(r.lead) { // a name may have several addresses
		r.Consequences = append(r.Consequences, "the endpoint is down until "+owner.Name+", whose address it is, has joined again")
	}
	r.awaitControlPlane(r.lead)
}

// setUpTimers comes after the end of the recovery, and its failures stop nothing: the first run of a timer needs things,
// such as a bucket, that may have been lost too.
func (r *recoverer) setUpTimers() {
	first := len(r.Stages)
	if r.lead.Role != spec.Etcd || r.hasAllPlanes() {
		r.scheduleSnapshots()
		r.scheduleRenewal()
	}
	for _, stage := range r.Stages[first:] {
		for i, t := range stage.Tasks {
			stage.Tasks[i].Shortfall = &faults.Finding{
				What: "a timer of " + t.Host + " is not set up",
				Fix:  faults.Words("the recovery has ended, so do not repeat it; to set up the timer: hactl cluster apply"),
			}
		}
	}
}

func (r *recoverer) hasAllPlanes() bool {
	return len(r.joined(spec.ControlPlane)) == len(r.Spec.Present(spec.ControlPlane))
}

// discardRestore returns the step that removes what an abandoned restore has left on a host. A reset keeps that.
func (r *recoverer) discardRestore(h spec.Host) []step.Step {
	local := r.Spec.Cluster.Etcd.Local
	if local == nil || !isRestoring(&r.Facts(h).Facts) {
		return nil
	}
	return []step.Step{removeDir(h, path.Join(local.DataDir, state.RestoreDir))}
}

// removeMembers takes the hosts outside a side that goes on out of its list of members. The reset of a stale control
// plane has such a step of its own.
func (r *recoverer) removeMembers() {
	if len(r.kept.Hosts) == 0 {
		return
	}
	outside := where(r.Spec.Hosts, func(h spec.Host) bool { return h.Role == r.memberRole() && !slices.Contains(r.kept.Hosts, h.Name) })
	r.add(step.Stage{Name: "remove", Pace: step.Serial}, tasks(outside, "it is not on the side that is kept", func(h spec.Host) []step.Step {
		switch {
		case h.Role == spec.Etcd:
			return []step.Step{etcd(r.lead, "remove", h.Name).does(step.RemovesMember.Of(h.Name))}
		case slices.Contains(names(r.stale), h.Name):
			return nil
		}
		return []step.Step{r.forgetAfterReset(h)}
	})...)
}

func (r *recoverer) rejoinEtcdHosts() {
	if r.Facts(r.lead).Files[view.EtcdCAKey] == "" {
		r.refuse(r.lead, "it lacks "+view.EtcdCAKey+", so no other host could join it", "copy that file to it")
	}
	reset := func(hosts ...spec.Host) {
		stale := where(hosts, func(h spec.Host) bool { return slices.Contains(names(r.stale), h.Name) })
		r.add(step.Stage{Name: "reset", Pace: step.Serial}, tasks(stale, isStale, func(h spec.Host) []step.Step {
			r.caveat("etcd hosts that are reset keep their old data in " + oldMember)
			return append(r.stopEtcd(h, moveToKeep), resumeNode(h))
		})...)
	}
	newcomers := where(r.Present(spec.Etcd), func(h spec.Host) bool {
		return h.Name != r.lead.Name && !slices.Contains(r.kept.Hosts, h.Name)
	})
	// A reset takes the host's data and the key of etcd's CA. If the lead is lost, some other host must still have both.
	hasData := func(h spec.Host) bool { return r.Facts(h).Etcd.HasData }
	lacksData := func(h spec.Host) bool { return !hasData(h) }
	for _, h := range r.learnersFirst(slices.Concat(where(newcomers, lacksData), where(newcomers, hasData))) {
		reset(h)
		r.joinEtcd(r.lead, []spec.Host{h})
	}
	reset(where(r.stale, func(h spec.Host) bool { return !slices.Contains(names(newcomers), h.Name) })...)
}

// awaitPlanesOfEtcdHosts comes after the end of the recovery, because only that lets a repair mend one of them.
func (r *recoverer) awaitPlanesOfEtcdHosts() {
	if r.lead.Role == spec.Etcd && r.hasAllPlanes() {
		r.awaitControlPlane(r.lead)
	}
}
