package plan

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/health"
)

// relocator plans hactl cluster apply while machines have new addresses. The rest of the file gets a second plan.
type relocator struct{ *builder }

// findMoves returns the address changes that are new or unfinished.
func (r *relocator) findMoves() (moves []nodeinfo.Move) {
	add := func(m nodeinfo.Move) {
		same := func(other nodeinfo.Move) bool {
			return other.Host == m.Host && other.Old == m.Old && other.New == m.New
		}
		isChange := m.Old.IsValid() && m.New.IsValid() && m.Old != m.New
		if isChange && !slices.ContainsFunc(moves, same) {
			moves = append(moves, m)
		}
	}
	for _, h := range r.Present(spec.Etcd, spec.ControlPlane) { // a worker speaks only for itself
		for _, m := range r.Facts(h).Moves {
			if r.Facts(h).Role != nodeinfo.None {
				m.New = cmp.Or(r.HostNamed(m.Host).Address, m.New) // it may have moved again
				add(m)
			}
		}
	}
	for _, h := range r.Present(spec.Etcd, spec.ControlPlane, spec.Worker) {
		f := r.Facts(h)
		isServer := h.Role != spec.Worker
		add(nodeinfo.Move{
			Host:   h.Name,
			Old:    diagnosis.FormerAddress(h, &f.Facts),
			New:    h.Address,
			Member: isServer && f.Etcd.HasData,
			ByHand: isServer && f.MovedByHand,
		})
	}
	if r.State.Cluster != nil && view.DeadEndpoint(r.State.Cluster.Status) == nil {
		return moves // an endpoint that works can move without an outage
	}
	follow := func(old string, next netip.Addr) {
		address, _ := netip.ParseAddr(old)
		if nodeinfo.Successor(r.ofServers(moves), address) == address && !r.isDirect(config.HostPort{Host: old}) {
			add(nodeinfo.Move{Old: address, New: next})
		}
	}
	serversMoved := len(r.ofServers(moves)) > 0
	if !serversMoved && !slices.ContainsFunc(r.Present(spec.LoadBalancer), r.hasLeftEndpoint) {
		return moves
	}
	endpoint, _ := netip.ParseAddr(r.Spec.Cluster.ControlPlaneEndpoint.Host)
	for _, h := range r.Present(spec.ControlPlane) { // a load balancer does not say what other hosts replace
		follow(r.Facts(h).LoadBalancer.VirtualIP, r.Spec.VirtualIP())
		follow(view.ServerOf(r.Facts(h).Cluster.Server).Host, endpoint)
	}
	return moves
}

// hasLeftEndpoint reports whether a load balancer that serves this cluster is to have the file's endpoint.
func (r *relocator) hasLeftEndpoint(h spec.Host) bool {
	lb := r.Facts(h).LoadBalancer
	serves := r.State.Cluster != nil && lb.Enabled && slices.ContainsFunc(view.ServerAddresses(lb.Servers), r.IsControlPlane)
	return serves && (lb.VirtualIP != "" || r.Spec.Cluster.ControlPlaneEndpoint.Host == h.Address.String())
}

// ofServers leaves out the moves of workers, which no other host needs, and which nobody can confirm.
func (r *relocator) ofServers(moves []nodeinfo.Move) []nodeinfo.Move {
	return where(moves, func(m nodeinfo.Move) bool {
		role := r.HostNamed(m.Host).Role
		return m.Host == "" || role == spec.ControlPlane || role == spec.Etcd
	})
}

func (r *relocator) movesOf(h spec.Host) []nodeinfo.Move {
	return where(r.Moves, func(m nodeinfo.Move) bool { return m.Host == h.Name })
}

func (r *relocator) hasMoved(h spec.Host) bool { return len(r.movesOf(h)) > 0 }

// plan lets the cluster follow machines that have new addresses. It needs no API.
func (r *relocator) plan() {
	r.checkOneEtcd()
	r.checkMoves()
	if r.refused() {
		return
	}
	r.skipSilent()
	r.continueAfter("the new addresses")
	r.caveat("replace the old addresses in users' kubeconfigs, the DNS, firewalls, charts' values and pools of load balancers")
	hosts := where(r.inService(spec.Etcd, spec.ControlPlane, spec.Worker), r.mustFollow)
	keepers := r.inService(spec.Etcd, spec.ControlPlane)
	stage := func(name string, pace step.Pace, hosts []spec.Host, steps func(spec.Host) []step.Step) {
		list := tasks(hosts, "it uses an address that has changed", steps)
		r.add(step.Stage{Name: name, Pace: pace}, list...)
	}
	stage("try the addresses", step.Parallel, hosts, func(h spec.Host) []step.Step {
		return []step.Step{r.setAddress(h, step.Reads).Also(step.Rehearses).With("--dry-run")}
	})
	r.Preliminary = len(r.Stages)
	stage("record the addresses", step.Parallel, keepers, func(h spec.Host) []step.Step {
		return []step.Step{writeFile(h, nodeinfo.MovesFile, r.encoded(json.Marshal(r.Moves)))}
	})
	stage("prepare", step.Parallel, hosts, r.prepareMove)
	if len(r.ofServers(r.Moves)) > 0 {
		r.balance(r.inService(spec.LoadBalancer), "it must use the new addresses")
	}
	follow := func(name string, pace step.Pace, effect step.EffectKind, keep func(spec.Host) bool) {
		stage(name, pace, where(hosts, keep), func(h spec.Host) []step.Step { return []step.Step{r.setAddress(h, effect)} })
	}
	// Members need each other for their quorum, and what has moved is down anyway.
	follow("move etcd hosts", step.Parallel, step.Restarts, func(h spec.Host) bool { return h.Role == spec.Etcd })
	follow("move control planes", step.Parallel, step.Restarts, func(h spec.Host) bool {
		return h.Role == spec.ControlPlane && r.hasMoved(h)
	})
	follow("other control planes", step.Serial, step.Restarts, func(h spec.Host) bool {
		return h.Role == spec.ControlPlane && !r.hasMoved(h)
	})
	follow("move workers", step.Parallel, step.RestartsServices, func(h spec.Host) bool { return h.Role == spec.Worker })
	if r.Spec.PodNetwork != "" && len(r.Spec.Cluster.Networking.PodSubnets) > 1 {
		// With two IP families, flannel ignores a peer's change unless both of its addresses differ.
		stage("restart flannel", step.Parallel, r.joined(spec.ControlPlane, spec.Worker), func(h spec.Host) []step.Step {
			return []step.Step{restartContainers(h, "io.kubernetes.container.name=flannel")}
		})
	}
	// A node that has not followed needs the record when it is back.
	if len(r.ofServers(r.Moves)) > 0 && slices.ContainsFunc(r.Spec.Present(view.AllRoles...), r.isUnasked) {
		r.Continues = false
		r.skip("the move is not finished", "some hosts have not been reached",
			"apply the file again when all answer, or leave those out of it")
		return
	}
	stage("clean up", step.Parallel, keepers, func(h spec.Host) []step.Step {
		return []step.Step{removeFile(h, nodeinfo.MovesFile)}
	})
}

func (r *relocator) isUnasked(h spec.Host) bool { return r.Facts(h) == nil && !r.Lost(h) }

// mustFollow reports whether a host has moved, or uses an address that has.
func (r *relocator) mustFollow(h spec.Host) bool {
	planes := r.joined(spec.ControlPlane)
	endpointMoved := slices.ContainsFunc(r.ofServers(r.Moves), func(m nodeinfo.Move) bool {
		return m.Host == "" || m.New.String() == r.EndpointOf(&r.Spec.Cluster).Host
	})
	switch {
	case r.hasMoved(h):
		return true
	case h.Role == spec.ControlPlane:
		return endpointMoved || slices.ContainsFunc(r.Present(spec.Etcd), r.hasMoved)
	}
	// A local balancer learns the new addresses from any control plane that has stayed.
	return h.Role == spec.Worker && (endpointMoved || len(where(planes, r.hasMoved)) == len(planes))
}

func (r *relocator) setAddress(h spec.Host, effect step.EffectKind) step.Step {
	moves := r.ofServers(r.Moves)
	if h.Role == spec.Worker {
		moves = append(moves, r.movesOf(h)...)
	}
	return hactl(h, "node", "set-address", h.Address.String(), "--moves", "-").does(effect).Reading(r.encoded(json.Marshal(moves)))
}

// prepareMove exempts the new addresses from the proxy, and has the next plan check a node.
func (r *relocator) prepareMove(h spec.Host) (steps []step.Step) {
	s := r.Spec.Settings(h)
	if s.Proxy != nil {
		others := where(spec.KeepableSettings(), func(part string) bool { return part != nodeinfo.PartProxy })
		steps = append(steps, r.configureHost(h, &nodeinfo.Settings{Proxy: s.Proxy, Keep: others}))
	}
	if h.Role.IsNode() && !r.options.SkipCheck {
		steps = append(steps, writeFile(h, state.UncheckedFile, r.UncheckedMark()))
	}
	return steps
}

// restartContainers stops the containers in kube-system that have a label, which the kubelet then starts
// again. Their pods stay, so no webhook is asked.
func restartContainers(h spec.Host, label string) step.Step {
	const script = `ids=$(crictl ps --quiet --label io.kubernetes.pod.namespace=kube-system --label "$0") && ` +
		`{ test -z "$ids" || crictl --timeout 1m stop --timeout 5 $ids; }`
	return command(h, "sh", "-c", script, label).does(step.AffectsPods).Titled("restart containers")
}

// checkMoves refuses what no single host can see.
func (r *relocator) checkMoves() {
	refuse := func(what string, why error, fixes ...string) { r.fail(faults.CodeUnsafe.Fault(what, why, fixes...)) }
	err := nodeinfo.CheckMoves(r.Moves)
	if err != nil {
		refuse("the hosts cannot move to these addresses",
			err, "give them addresses of the same family that the cluster has not used")
	}
	ranges := slices.Concat(r.Spec.Cluster.Networking.PodSubnets, r.Spec.Cluster.Networking.ServiceSubnets)
	for _, m := range r.Moves {
		inside := slices.IndexFunc(ranges, func(p netip.Prefix) bool { return p.Contains(m.New) })
		switch {
		case inside >= 0:
			refuse(fmt.Sprintf("%s is in %s, a range of pods or Services", m.New, ranges[inside]), nil, "choose another address")
		case m.Old.String() == r.Spec.Cluster.ControlPlaneEndpoint.Host:
			refuse("the file's endpoint has the old address "+m.Old.String(), nil, "in controlPlaneEndpoint, write "+m.New.String())
		case m.Member && r.answersAt(m.Old):
			refuse(textfile.Foreign(m.Host)+" may be a clone of a machine that still runs",
				errors.New("etcd answers at "+m.Old.String()),
				"if the new machine takes its place, switch the old one off")
		}
	}
	if len(r.ofServers(r.Moves)) > 0 {
		r.checkServersMove()
	} else if r.State.Cluster == nil {
		r.failUnavailable()
	}
}

func (r *relocator) answersAt(address netip.Addr) bool {
	return r.State.Cluster != nil && slices.ContainsFunc(r.State.Cluster.Status.Etcd.Members, func(m health.Member) bool {
		return m.Address == address.String() && m.Error == "" && len(r.Facts(r.lead).Moves) == 0
	})
}

func (r *relocator) checkServersMove() {
	for _, h := range r.Spec.Present(spec.Etcd, spec.ControlPlane) {
		switch f := r.Facts(h); {
		case r.isUnasked(h):
			r.refuse(h, "addresses change only while all control planes and etcd hosts answer",
				r.comeBackOrGiveUp(h)...)
		case f != nil && f.OnTrial:
			r.refuse(h, "its upgrade or its change of configuration is not finished", "finish that with the old addresses")
		}
	}
	if r.State.Cluster == nil {
		return
	}
	unlisted := r.unlistedPlanes(true)
	planes := r.joined(spec.ControlPlane)
	if len(unlisted) > 0 {
		r.fail(faults.CodeUnsafe.Fault("addresses change only while all control planes are in the file",
			errors.New("it does not list "+report.Names(unlisted, report.Most)), "add them to the file"))
	}
	if len(planes) == 1 && slices.ContainsFunc(r.Present(spec.Etcd), r.hasMoved) && !r.options.AllowOutage {
		r.refuse(planes[0], "the only API server would restart with the new address of etcd", verify.AllowOutageFix)
	}
}
