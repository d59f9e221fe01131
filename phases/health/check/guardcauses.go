package check

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/network"
)

// tunnelWatcher is a Network that shows packets before any filter, as network.Namespace does.
type tunnelWatcher interface {
	WatchTunnel(ctx context.Context, port uint16, to netip.Addr, saw func(network.Tunneled)) error
}

// tunnelSenders has, for the address of another node's test pod, the sender of its last tunneled packet.
type tunnelSenders map[netip.Addr]netip.Addr

// watchTunnel notes who sends the packets of the other test pods, until the caller asks for the result.
func (p *prober) watchTunnel(ctx context.Context) (result func() tunnelSenders) {
	senders := tunnelSenders{}
	own := p.Setup.podOn(p.Node)
	watcher, can := p.Network.(tunnelWatcher)
	if !can || own == nil || !nodefiles.Any(ctx, p.Host, vxlanguard.RecordFile) {
		return func() tunnelSenders { return senders }
	}
	var mu sync.Mutex
	note := func(t network.Tunneled) {
		mu.Lock()
		defer mu.Unlock()
		if slices.ContainsFunc(p.Setup.Pods, func(pod Target) bool { return slices.Contains(pod.Addresses, t.From) }) {
			senders[t.From] = t.Sender
		}
	}
	ctx, stop := context.WithCancel(ctx)
	var watches sync.WaitGroup
	for _, address := range own.Addresses {
		watches.Go(func() { _ = watcher.WatchTunnel(ctx, vxlanguard.Port, address, note) }) // without it, only a cause is missing
	}
	return func() tunnelSenders {
		stop()
		watches.Wait()
		return senders
	}
}

// guardCauses says why flannel's rule on this node drops the packets of other nodes.
func (p *prober) guardCauses(ctx context.Context, senders tunnelSenders) (causes []Cause) {
	if !nodefiles.Any(ctx, p.Host, vxlanguard.RecordFile) {
		return nil
	}
	machine := p.Host
	record := vxlanguard.ReadRecord(ctx, machine)
	for _, family := range vxlanguard.Families() {
		rules, _ := record.Rules(ctx, machine, family) // unread rules prove nothing
		if !rules.InForce(vxlanguard.NodesChain) {
			continue
		}
		isRefused := func(a netip.Addr) bool { return family.Has(a) && !rules.Admits(a) && !record.Settings.Lists(a) }
		peers := family.Peers(ctx, machine)
		if i := slices.IndexFunc(peers, isRefused); i >= 0 {
			what := fmt.Sprintf("its chain %s is outdated, and drops the packets of the node %s", vxlanguard.NodesChain, peers[i])
			causes = append(causes, p.restarting(machinestate.Flannel, Cause{Node: p.Node, Breaks: podTraffic(), What: what}))
			continue
		}
		found := p.refusedSenders(senders, isRefused, record.Settings)
		if n := rules.Dropped(ctx, machine); n > 0 && len(found) == 0 { // on the Internet, strangers send some too
			what := fmt.Sprintf("its chain %s has dropped %d packets for flannel's tunnel from addresses that no node has, "+
				"as happens with NAT between nodes; see: hactl help install.md who-reaches-pods", vxlanguard.NodesChain, n)
			found = []Cause{{Node: p.Node, Breaks: podTraffic(), What: what, Vague: true}}
		}
		causes = append(causes, found...)
	}
	return causes
}

// refusedSenders has a cause for each other node whose packets arrive from an address that the rule drops.
func (p *prober) refusedSenders(senders tunnelSenders, isRefused func(netip.Addr) bool, have vxlanguard.Settings) (causes []Cause) {
	for _, peer := range p.Setup.Pods {
		for _, address := range peer.Addresses {
			sender, hasArrived := senders[address]
			if !hasArrived || !isRefused(sender) {
				continue
			}
			if route, err := p.Network.Route(address); err != nil || !isTunnel(route.Interface.Name) {
				continue // flanneld does not know that node, which routeCause says
			}
			what := fmt.Sprintf("the tunneled packets of %s arrive from %s, as with NAT, and flannel admits only the nodes' addresses",
				peer.Node, sender)
			fix := fmt.Sprintf("if that address is yours, admit it: kubectl -n kube-system set env daemonset/%s %s=%s,%s",
				podparts.Flannel.Object, vxlanguard.SendersVariable, have.Senders, sender)
			causes = append(causes, Cause{Node: p.Node, Breaks: podTraffic(), What: what}.with(faults.Say(fix)))
		}
	}
	return causes
}

func isTunnel(device string) bool {
	return slices.ContainsFunc(vxlanguard.Families(), func(f vxlanguard.Family) bool { return f.Device == device })
}

// unseenGuardCauses is for a check that does not run on all nodes with a test pod, as after a join. Only the node
// that drops a packet can see its sender.
func (s *starter) unseenGuardCauses(sets []appsv1.DaemonSet) []Cause {
	isGuarded := slices.ContainsFunc(sets, func(d appsv1.DaemonSet) bool {
		settings := vxlanguard.SettingsOf(&d.Spec.Template.Spec)
		isOwn := d.Namespace == metav1.NamespaceSystem && d.Name == podparts.Flannel.Object
		return isOwn && settings.Switch == "true" && settings.Senders != ""
	})
	hasUnseenNode := slices.ContainsFunc(s.Setup.Pods, func(pod Target) bool { return !slices.Contains(s.Probed, pod.Node) })
	if !isGuarded || !hasUnseenNode {
		return nil
	}
	what := "flannel admits tunneled packets only from the nodes' own addresses; if there is NAT between the nodes, " +
		"hactl check on a control plane, or hactl cluster check, names the address to admit"
	return []Cause{{Breaks: []Kind{PodToPod}, What: what, Vague: true}}
}
