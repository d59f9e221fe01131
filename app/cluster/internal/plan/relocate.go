package plan

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/verify"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/shared/report"
)

// formerAddress returns the address with which a host has joined, if its machine has lost that and has the
// file's instead. Otherwise it returns the zero value.
func formerAddress(h spec.Host, f *nodeinfo.Facts) (former netip.Addr) {
	joined := strings.Split(f.Address, ",")
	same := f.NodeName == h.Name && string(f.Role) == string(h.Role) && !h.Absent
	if !same || slices.Contains(joined, h.Address.String()) || !slices.Contains(f.Addresses, h.Address.String()) {
		return netip.Addr{}
	}
	for _, text := range joined {
		address, err := netip.ParseAddr(text)
		lost := err == nil && address.IsGlobalUnicast() && !slices.Contains(f.Addresses, text)
		if lost && (len(joined) == 1 || address.Is4() == h.Address.Is4()) {
			former = address
		}
	}
	return former
}

// followMove returns the fixes for a host that has moved.
func followMove(h spec.Host, former netip.Addr) []string {
	return []string{
		"let the cluster follow: hactl cluster apply",
		"or only this host: " + advice.On(h.Name, "hactl node set-address "+h.Address.String()+" --from "+former.String()),
	}
}

// findMoves returns the address changes that are new or unfinished.
func (b *builder) findMoves() (moves []nodeinfo.Move) {
	add := func(m nodeinfo.Move) {
		same := func(other nodeinfo.Move) bool {
			return other.Host == m.Host && other.Old == m.Old && other.New == m.New
		}
		if m.Old.IsValid() && m.New.IsValid() && m.Old != m.New && !slices.ContainsFunc(moves, same) {
			moves = append(moves, m)
		}
	}
	for _, h := range b.Present(spec.Etcd, spec.ControlPlane) { // a worker speaks only for itself
		for _, m := range b.Facts(h).Moves {
			if b.Facts(h).Role != nodeinfo.None {
				m.New = cmp.Or(b.hostNamed(m.Host).Address, m.New) // it may have moved again
				add(m)
			}
		}
	}
	for _, h := range b.Present(spec.Etcd, spec.ControlPlane, spec.Worker) {
		f := b.Facts(h)
		isServer := h.Role != spec.Worker
		add(nodeinfo.Move{
			Host: h.Name, Old: formerAddress(h, &f.Facts), New: h.Address, Member: isServer && f.Etcd.HasData, ByHand: isServer && f.MovedByHand,
		})
	}
	if b.State.Cluster != nil && view.DeadEndpoint(b.State.Cluster.Status) == nil {
		return moves // an endpoint that works can move without an outage
	}
	follow := func(old string, next netip.Addr) {
		address, _ := netip.ParseAddr(old)
		if nodeinfo.Successor(b.ofServers(moves), address) == address && !b.isDirect(config.HostPort{Host: old}) {
			add(nodeinfo.Move{Old: address, New: next})
		}
	}
	serversMoved := len(b.ofServers(moves)) > 0
	if !serversMoved && !slices.ContainsFunc(b.Present(spec.LoadBalancer), b.hasLeftEndpoint) {
		return moves
	}
	endpoint, _ := netip.ParseAddr(b.Spec.Cluster.ControlPlaneEndpoint.Host)
	for _, h := range b.Present(spec.ControlPlane) { // a load balancer does not say what other hosts replace
		follow(b.Facts(h).LoadBalancer.VirtualIP, b.Spec.VirtualIP())
		follow(view.ServerOf(b.Facts(h).Cluster.Server).Host, endpoint)
	}
	return moves
}

// hasLeftEndpoint reports whether a load balancer that serves this cluster is to have the file's endpoint.
func (b *builder) hasLeftEndpoint(h spec.Host) bool {
	lb := b.Facts(h).LoadBalancer
	serves := b.State.Cluster != nil && lb.Enabled && slices.ContainsFunc(view.ServerAddresses(lb.Servers), b.IsControlPlane)
	return serves && (lb.VirtualIP != "" || b.Spec.Cluster.ControlPlaneEndpoint.Host == h.Address.String())
}

func (b *builder) hostNamed(name string) spec.Host {
	for _, h := range b.Spec.Hosts {
		if h.Name == name {
			return h
		}
	}
	return spec.Host{}
}

// ofServers leaves out the moves of workers, which no other host needs, and which nobody can confirm.
func (b *builder) ofServers(moves []nodeinfo.Move) []nodeinfo.Move {
	return where(moves, func(m nodeinfo.Move) bool {
		role := b.hostNamed(m.Host).Role
		return m.Host == "" || role == spec.ControlPlane || role == spec.Etcd
	})
}

func (b *builder) movesOf(h spec.Host) []nodeinfo.Move {
	return where(b.Moves, func(m nodeinfo.Move) bool { return m.Host == h.Name })
}

func (b *builder) hasMoved(h spec.Host) bool { return len(b.movesOf(h)) > 0 }

// relocate lets the cluster follow machines that have new addresses. It needs no API.
func (b *builder) relocate() {
	b.checkOneEtcd()
	b.checkMoves()
	if b.refused() {
		return
	}
	b.skipSilent()
	b.continueAfter("the new addresses")
	b.caveat("replace the old addresses in users' kubeconfigs, the DNS, firewalls, charts' values and pools of load balancers")
	hosts := where(b.inService(spec.Etcd, spec.ControlPlane, spec.Worker), b.mustFollow)
	keepers := b.inService(spec.Etcd, spec.ControlPlane)
	stage := func(name string, pace step.Pace, hosts []spec.Host, steps func(spec.Host) []step.Step) {
		list := tasks(hosts, "it uses an address that has changed", steps)
		b.add(step.Stage{Name: name, Pace: pace}, list...)
	}
	stage("try the addresses", step.Parallel, hosts, func(h spec.Host) []step.Step {
		return []step.Step{b.setAddress(h, step.Reads).Also(step.Rehearses).With("--dry-run")}
	})
	b.Preliminary = len(b.Stages)
	stage("record the addresses", step.Parallel, keepers, func(h spec.Host) []step.Step {
		return []step.Step{writeFile(h, nodeinfo.MovesFile, b.encoded(json.Marshal(b.Moves)))}
	})
	stage("prepare", step.Parallel, hosts, b.prepareMove)
	if len(b.ofServers(b.Moves)) > 0 {
		b.balance(b.inService(spec.LoadBalancer), "it must use the new addresses")
	}
	follow := func(name string, pace step.Pace, effect step.EffectKind, keep func(spec.Host) bool) {
		stage(name, pace, where(hosts, keep), func(h spec.Host) []step.Step { return []step.Step{b.setAddress(h, effect)} })
	}
	// Members need each other for their quorum, and what has moved is down anyway.
	follow("move etcd hosts", step.Parallel, step.Restarts, func(h spec.Host) bool { return h.Role == spec.Etcd })
	follow("move control planes", step.Parallel, step.Restarts, func(h spec.Host) bool { return h.Role == spec.ControlPlane && b.hasMoved(h) })
	follow("other control planes", step.Serial, step.Restarts, func(h spec.Host) bool { return h.Role == spec.ControlPlane && !b.hasMoved(h) })
	follow("move workers", step.Parallel, step.RestartsServices, func(h spec.Host) bool { return h.Role == spec.Worker })
	if b.Spec.PodNetwork != "" && len(b.Spec.Cluster.Networking.PodSubnets) > 1 {
		// With two IP families, flannel ignores a peer's change unless both of its addresses differ.
		stage("restart flannel", step.Parallel, b.joined(spec.ControlPlane, spec.Worker), func(h spec.Host) []step.Step {
			return []step.Step{restartContainers(h, "io.kubernetes.container.name=flannel")}
		})
	}
	// A node that has not followed needs the record when it is back.
	if len(b.ofServers(b.Moves)) > 0 && slices.ContainsFunc(b.Spec.Present(allRoles...), b.isUnasked) {
		b.Continues = false
		b.skip("the move is not finished", "some hosts have not been reached", "apply the file again when all answer, or leave those out of it")
		return
	}
	stage("clean up", step.Parallel, keepers, func(h spec.Host) []step.Step { return []step.Step{removeFile(h, nodeinfo.MovesFile)} })
}

func (b *builder) isUnasked(h spec.Host) bool { return b.Facts(h) == nil && !b.Lost(h) }

// mustFollow reports whether a host has moved, or uses an address that has.
func (b *builder) mustFollow(h spec.Host) bool {
	planes := b.joined(spec.ControlPlane)
	endpointMoved := slices.ContainsFunc(b.ofServers(b.Moves), func(m nodeinfo.Move) bool {
		return m.Host == "" || m.New.String() == b.EndpointOf(&b.Spec.Cluster).Host
	})
	switch {
	case b.hasMoved(h):
		return true
	case h.Role == spec.ControlPlane:
		return endpointMoved || slices.ContainsFunc(b.Present(spec.Etcd), b.hasMoved)
	}
	// A local balancer learns the new addresses from any control plane that has stayed.
	return h.Role == spec.Worker && (endpointMoved || len(where(planes, b.hasMoved)) == len(planes))
}

func (b *builder) setAddress(h spec.Host, effect step.EffectKind) step.Step {
	moves := b.ofServers(b.Moves)
	if h.Role == spec.Worker {
		moves = append(moves, b.movesOf(h)...)
	}
	return hactl(h, "node", "set-address", h.Address.String(), "--moves", "-").does(effect).Reading(b.encoded(json.Marshal(moves)))
}

// prepareMove exempts the new addresses from the proxy, and has the next plan check a node.
func (b *builder) prepareMove(h spec.Host) (steps []step.Step) {
	s := b.Spec.Settings(h)
	if s.Proxy != nil {
		others := where(spec.KeepableSettings(), func(part string) bool { return part != nodeinfo.PartProxy })
		steps = append(steps, b.configureHost(h, &nodeinfo.Settings{Proxy: s.Proxy, Keep: others}))
	}
	if h.Role.IsNode() && !b.options.SkipCheck {
		steps = append(steps, writeFile(h, UncheckedFile, b.UncheckedMark()))
	}
	return steps
}

// restartContainers stops those of kube-system with a label, which the kubelet then starts again. Their pods
// stay, so no webhook is asked.
func restartContainers(h spec.Host, label string) step.Step {
	const script = `ids=$(crictl ps --quiet --label io.kubernetes.pod.namespace=kube-system --label "$0") && ` +
		`{ test -z "$ids" || crictl --timeout 1m stop --timeout 5 $ids; }`
	return command(h, "sh", "-c", script, label).does(step.AffectsPods).Titled("restart containers")
}

// checkMoves refuses what no single host can see.
func (b *builder) checkMoves() {
	refuse := func(what string, why error, fixes ...string) { b.fail(phases.CodeUnsafe.Fault(what, why, fixes...)) }
	err := nodeinfo.CheckMoves(b.Moves)
	if err != nil {
		refuse("the hosts cannot move to these addresses", err, "give them addresses of the same family that the cluster has not used")
	}
	ranges := slices.Concat(b.Spec.Cluster.Networking.PodSubnets, b.Spec.Cluster.Networking.ServiceSubnets)
	for _, m := range b.Moves {
		inside := slices.IndexFunc(ranges, func(p netip.Prefix) bool { return p.Contains(m.New) })
		switch {
		case inside >= 0:
			refuse(fmt.Sprintf("%s is in %s, a range of pods or Services", m.New, ranges[inside]), nil, "choose another address")
		case m.Old.String() == b.Spec.Cluster.ControlPlaneEndpoint.Host:
			refuse("the file's endpoint has the old address "+m.Old.String(), nil, "in controlPlaneEndpoint, write "+m.New.String())
		case m.Member && b.answersAt(m.Old):
			refuse(phases.Foreign(m.Host)+" may be a clone of a machine that still runs", errors.New("etcd answers at "+m.Old.String()),
				"if the new machine takes its place, switch the old one off")
		}
	}
	if len(b.ofServers(b.Moves)) > 0 {
		b.checkServersMove()
	} else if b.State.Cluster == nil {
		b.failUnavailable()
	}
}

func (b *builder) answersAt(address netip.Addr) bool {
	return b.State.Cluster != nil && slices.ContainsFunc(b.State.Cluster.Status.Etcd.Members, func(m health.Member) bool {
		return m.Address == address.String() && m.Error == "" && len(b.Facts(b.lead).Moves) == 0
	})
}

func (b *builder) checkServersMove() {
	for _, h := range b.Spec.Present(spec.Etcd, spec.ControlPlane) {
		switch f := b.Facts(h); {
		case b.isUnasked(h):
			b.refuse(h, "addresses change only while all control planes and etcd hosts answer",
				append(b.comeBack(h), "if it is gone for good, "+advice.GiveUp(h.Name))...)
		case f != nil && f.OnTrial:
			b.refuse(h, "its upgrade or its change of configuration is not finished", "finish that with the old addresses")
		}
	}
	if b.State.Cluster == nil {
		return
	}
	unlisted, planes := b.unlistedPlanes(true), b.joined(spec.ControlPlane)
	if len(unlisted) > 0 {
		b.fail(phases.CodeUnsafe.Fault("addresses change only while all control planes are in the file",
			errors.New("it does not list "+report.Names(unlisted, report.Most)), "add them to the file"))
	}
	if len(planes) == 1 && slices.ContainsFunc(b.Present(spec.Etcd), b.hasMoved) && !b.options.AllowOutage {
		b.refuse(planes[0], "the only API server would restart with the new address of etcd", verify.AllowOutageFix)
	}
}
