package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/health"
)

// clusterAPIOwner is the annotation of a Node that a Machine of Cluster API manages.
const clusterAPIOwner = "cluster.x-k8s.io/machine"

// checkIdentities refuses hosts that are not what the file says, or belong to different clusters.
func (b *builder) checkIdentities() {
	for _, v := range b.misdescribed() {
		b.refusals.Add(v.Host, v.Fault)
	}
	b.checkSameCA("CA", func(f *view.HostState) string { return f.CACertHash })
	b.checkSameCA("etcd CA", func(f *view.HostState) string { return f.EtcdCACertHash })
}

func (b *builder) misdescribed() (found []*verify.Violation) {
	machines := map[string]spec.Host{}
	for _, h := range b.Answering(spec.Etcd, spec.ControlPlane, spec.LoadBalancer, spec.Worker) { // the trusted ones first
		f := b.Facts(h)
		refuse := func(what string, fixes ...string) {
			if h.Role == spec.Worker && b.Intent != view.Rescue { // a repair gives up no host that answers
				fixes = append(fixes, "if it cannot be trusted, "+advice.GiveUp(h.Name))
			}
			found = append(found, verify.Violates(h.Name, what, nil, fixes...))
		}
		differs := func(what, field, value string) {
			refuse(what, fmt.Sprintf("in the file, give the host at %s %s: %s", h.Address, field, textfile.Foreign(value)),
				"to change a node, then apply it with absent: true, and add it again")
		}
		// Clones of an image often share the machine ID, and containers the boot ID.
		machine, inUse := f.MachineID+f.BootID, f.Role != nodeinfo.None
		former := diagnosis.FormerAddress(h, &f.Facts)
		twin, hasTwin := machines[machine]
		// An untrusted host may only have copied the IDs.
		hasTwin = hasTwin && machine != "" && (!twin.Role.Untrusted() || slices.Contains(f.Addresses, twin.Address.String()))
		switch {
		case hasTwin:
			refuse("it is the same machine as "+twin.Name, advice.SameMachine()...)
		case !slices.Contains(f.Addresses, h.Address.String()):
			refuse(fmt.Sprintf("it has no address %s, only %s", h.Address, textfile.Foreign(strings.Join(f.Addresses, ", "))),
				"set address to its own; one behind NAT belongs in the field ssh")
		case inUse && f.NodeName != h.Name && b.answersAs(f.NodeName):
			refuse("it is a clone of "+f.NodeName+": both hosts answer under that name",
				"reset the clone, which leaves "+f.NodeName+" in the cluster: "+advice.On(h.Name, "hactl reset"),
				"then run the same command again")
		case inUse && f.NodeName != h.Name && slices.Contains(names(b.Spec.Hosts), f.NodeName):
			refuse("it has joined as "+f.NodeName+", for which the file has another address",
				"in the file, exchange the addresses of "+h.Name+" and "+f.NodeName+", or correct them")
		case inUse && string(f.Role) != string(h.Role):
			differs(fmt.Sprintf("its role is %s, not %s", textfile.Foreign(string(f.Role)), h.Role), "role", string(f.Role))
		case inUse && f.NodeName != "" && f.NodeName != h.Name:
			differs("it has joined under the name "+textfile.Foreign(f.NodeName), "name", f.NodeName)
		case former.IsValid() && b.Intent != view.Relocate:
			found = append(found, verify.Violates(h.Name, "it has moved from "+former.String(), nil, diagnosis.FollowMove(h, former)...))
		case inUse && !former.IsValid() && f.Address != "" && !slices.Contains(strings.Split(f.Address, ","), h.Address.String()):
			first, _, _ := strings.Cut(f.Address, ",")
			differs("it has joined with the address "+textfile.Foreign(f.Address), "address", first)
		case b.State.Cluster != nil && b.State.Cluster.Nodes[h.Name].Annotations[clusterAPIOwner] != "":
			found = append(found, verify.Violates(h.Name, "Cluster API manages its Node", nil, "remove "+h.Name+" from the file"))
		}
		machines[machine] = h
	}
	return found
}

// answersAs reports whether the file's host of that name answers, and has joined under it.
func (b *builder) answersAs(name string) bool {
	return slices.ContainsFunc(b.Answering(view.AllRoles...), func(h spec.Host) bool {
		return h.Name == name && b.Facts(h).Role != nodeinfo.None && b.Facts(h).NodeName == name
	})
}

// checkSame refuses hosts that have different values of a cluster's identity.
func (b *builder) checkSame(what string, value func(*view.HostState) string, fixes ...string) {
	hosts := map[string][]string{}
	for _, h := range b.witnesses() {
		if v := value(b.Facts(h)); v != "" {
			hosts[v] = append(hosts[v], h.Name)
		}
	}
	if len(hosts) < 2 {
		return
	}
	var groups []error
	for _, v := range slices.Sorted(maps.Keys(hosts)) {
		groups = append(groups, fmt.Errorf("%s: %s %s", report.Names(hosts[v], report.Most), what, textfile.Foreign(v)))
	}
	b.fail(faults.CodeUnsafe.Fault("the hosts belong to different clusters", errors.Join(groups...),
		append(fixes, "remove the wrong hosts from the file, or reset them: "+advice.On(advice.SomeHost, "hactl reset"))...))
}

// blocked reports whether one of awaitedServers is silent, and then skips the work.
func (b *builder) blocked(work string) bool {
	silent := b.awaitedServers()
	if len(silent) > 0 {
		b.skip(work+" has to wait", "no answer from "+report.Names(names(silent), report.Most))
	}
	return len(silent) > 0
}

// awaitedServers returns the control planes and etcd hosts that are silent, and have not been given up. A new
// port also awaits a load balancer host, which would come back without it and take the virtual address.
func (b *builder) awaitedServers() []spec.Host {
	return where(b.Spec.Hosts, func(h spec.Host) bool {
		isServer := h.Role == spec.ControlPlane || h.Role == spec.Etcd
		needsPort := h.Role == spec.LoadBalancer && !h.Absent && b.changesPort()
		isNeeded := isServer && b.Known(h) || needsPort
		return isNeeded && b.Silent(h) && !b.Lost(h)
	})
}

// ErrNoAPI is in the error of a plan that needs the cluster's API, which does not work.
var ErrNoAPI = errors.New("the API does not work")

// noAPI makes a cause match ErrNoAPI, and keeps its text.
type noAPI struct{ error }

func (noAPI) Is(target error) bool { return target == ErrNoAPI }

func (b *builder) unavailable() error { return noAPI{cmp.Or(b.State.Unavailable, ErrNoAPI)} }

func (b *builder) failUnavailable() {
	b.fail(faults.CodeUnsafe.Fault("no control plane can reach the cluster's API", b.unavailable(),
		"see what is wrong: hactl cluster status",
		"then repair it: "+diagnosis.RepairCommand,
		"if certificates have expired: hactl cluster renew all",
		"if control planes are gone for good: hactl cluster recover"))
}

// Unready returns a note on the nodes that are not Ready, if there are any. It has their reason if they share one.
func Unready(s *health.Status) []string {
	var names []string
	var reasons []string
	for _, n := range s.Nodes.Items {
		if !n.Ready {
			names = append(names, n.Name)
			reasons = append(reasons, n.Reason)
		}
	}
	if len(names) == 0 {
		return nil
	}
	note := "not Ready: " + report.Names(names, report.Most)
	if distinct := slices.Compact(reasons); len(distinct) == 1 && distinct[0] != "" {
		note += " (" + textfile.Foreign(distinct[0]) + ")"
	}
	return []string{note}
}

// noControlPlane is the refusal for a cluster whose data has outlasted all its control planes.
func noControlPlane(what string) error {
	return faults.CodeUnsafe.Fault(what, errors.New("the cluster's data is elsewhere, and a new control plane needs the old keys for it"),
		"follow these steps: hactl help recovery.md all-control-planes-are-lost")
}

// checkOneEtcd refuses an unfinished recovery, a split, and data of etcd on hosts that are not meant to have any. The
// files of a recovery that has ended go before anything else happens, so that no later stop is taken for its own.
func (b *builder) checkOneEtcd() {
	members := MembersOf(b.Spec, b.State)
	isUnfinished := members.Unfinished() != nil
	mayGoOn := b.Intent == view.Relocate || b.Intent == view.Destroy // no recovery follows a new address
	if members.Split() != nil || isUnfinished && !mayGoOn {
		b.fail(members.Refusal())
	}
	b.checkSame("etcd cluster", func(f *view.HostState) string {
		if isHalfMade(&f.Facts) {
			return ""
		}
		return f.Etcd.ClusterID
	})
	if run := members.current(); run != nil && members.isResumedByHand(run) && b.Intent == view.Rescue {
		stopped := where(b.Present(spec.ControlPlane, spec.Etcd), func(h spec.Host) bool { return b.Facts(h).ResumePending })
		b.add(step.Stage{Name: "start", Pace: step.Parallel}, tasks(stopped, "a recovery that was undone has stopped it", resumeSteps)...)
	}
	if members.current() != nil && !isUnfinished && b.Intent != view.Destroy {
		held := where(b.joined(spec.ControlPlane, spec.Worker), func(h spec.Host) bool { return isKubeletHeld(b.Facts(h)) })
		b.add(step.Stage{Name: "start kubelets", Pace: step.Parallel}, tasks(held, "a recovery may have stopped its kubelet", startKubelet)...)
	}
	if !isUnfinished || b.Intent == view.Destroy {
		marked := where(b.Answering(spec.ControlPlane, spec.Etcd), func(h spec.Host) bool { return b.Facts(h).Recovery != nil })
		b.add(step.Stage{Name: "clean up", Pace: step.Parallel}, tasks(marked, "it names a recovery that has ended", removeRun)...)
	}
}

// checkSameCA is checkSame for a CA. While it is rotated, hosts sign with different ones, but each
// trusts them both.
func (b *builder) checkSameCA(what string, signer func(*view.HostState) string) {
	hosts := where(b.witnesses(), func(h spec.Host) bool { return signer(b.Facts(h)) != "" })
	signers := map[string]bool{}
	for _, h := range hosts {
		signers[signer(b.Facts(h))] = true
	}
	for _, h := range hosts {
		for hash := range signers {
			if f := b.Facts(h); hash != signer(f) && !slices.Contains(f.OtherCACertHashes, hash) {
				b.checkSame(what, signer)
				return
			}
		}
	}
}
