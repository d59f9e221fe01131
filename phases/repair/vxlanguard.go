package repair

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
)

// admissionLimit is how long flannel's start script may take to admit a new node.
const admissionLimit = 5 * time.Second

// examineGuard finds that flannel's rules are not what its start script means them to be. The script restores them
// by itself, so it has failed to write them, or no longer runs.
func (t *Task) examineGuard(ctx context.Context) *finding {
	if !t.exists(ctx, vxlanguard.RecordFile) {
		return nil
	}
	record := vxlanguard.ReadRecord(ctx, t.Host)
	for _, family := range vxlanguard.Families() {
		if !t.exists(ctx, "/sys/class/net/"+family.Device) {
			continue
		}
		if f := t.examineChains(ctx, record, family); f != nil {
			return f.with(nodeinfo.Start, t.restoreGuard).orLook("see what flannel's start script says", flannelLog)
		}
	}
	if record.OffloadFailed {
		return t.found(nodeinfo.KindFile, vxlanguard.LinkFile, nodeinfo.Missing,
			"flannel could not write it; without it, the driver vmxnet3 can damage traffic between pods on different nodes").
			with(nodeinfo.Start, t.restoreGuard).orLook("see what flannel's start script says", flannelLog)
	}
	return nil
}

const flannelLog = "crictl logs $(crictl ps -q --name flannel)"

func (t *inspector) examineChains(ctx context.Context, record vxlanguard.Record, family vxlanguard.Family) *finding {
	rules, unreadable := record.Rules(ctx, t.Host, family)
	if refused := t.refusedNodes(ctx, record, family, rules); len(refused) > 0 {
		return t.found(nodeinfo.KindFirewall, "the list of nodes that may send into flannel's tunnel", nodeinfo.Outdated,
			"the chain "+string(vxlanguard.NodesChain)+" drops the packets of "+report.Names(refused, report.Most))
	}
	for _, chain := range vxlanguard.Chains() {
		state := record.State(family, chain)
		if state == vxlanguard.Stuck {
			return t.found(nodeinfo.KindFirewall, "the chain "+string(chain), nodeinfo.Outdated,
				"flannel's start script cannot remove it, and it may drop packets that must pass")
		}
		isLost := state == vxlanguard.Closed && unreadable == nil && !rules.InForce(chain)
		if !isLost && state != vxlanguard.Failed {
			continue
		}
		why := "flannel's start script has not restored the chain " + string(chain) + ", which a reload of the firewall can remove"
		if state == vxlanguard.Failed {
			why = "flannel's start script cannot write the chain " + string(chain) + "; the kernel may lack a module of iptables"
		}
		if thing, harm := t.purposeOf(ctx, chain, family); thing != "" {
			return t.found(nodeinfo.KindFirewall, thing, nodeinfo.Missing, harm, why)
		}
	}
	return nil
}

// purposeOf names a chain, and says what happens without it. It returns "" for one that has nothing to protect.
func (t *inspector) purposeOf(ctx context.Context, chain vxlanguard.Chain, family vxlanguard.Family) (thing, harm string) {
	switch chain {
	case vxlanguard.NodesChain:
		return "the rule that admits only nodes to flannel's port",
			"unless a firewall drops 8472/udp, other machines can send packets to pods"
	case vxlanguard.PodsChain:
		return "the rule that keeps pods from flannel's port", "a pod can send packets with any sender to pods on other nodes"
	case vxlanguard.RoutesChain:
		return "the rule that keeps other machines from routing to pods", "a machine with a route to this node reaches pods and ClusterIPs"
	}
	public := t.publicAddresses(ctx, family)
	if len(public) == 0 {
		return "", ""
	}
	return "the rule that closes flannel's port on public addresses",
		"unless a firewall drops 8472/udp, pods can be reached through " + report.Names(public, report.Most)
}

// refusedNodes returns the nodes whose packets the rules still drop after the script has had time to admit them.
func (t *inspector) refusedNodes(
	ctx context.Context, record vxlanguard.Record, family vxlanguard.Family, rules vxlanguard.Rules,
) []string {
	if !rules.InForce(vxlanguard.NodesChain) {
		return nil
	}
	machine := t.Host
	refused := slices.DeleteFunc(family.Peers(ctx, machine), rules.Admits)
	if len(refused) == 0 {
		return nil
	}
	admitsAll := wait.Condition{What: "flannel admits all nodes", Check: func(ctx context.Context) (bool, string, error) {
		now, err := record.Rules(ctx, machine, family)
		refused = slices.DeleteFunc(refused, now.Admits)
		return len(refused) == 0, "", err
	}}
	_ = wait.For(ctx, admissionLimit, admitsAll) // the nodes that are left are the result
	var names []string
	for _, address := range refused {
		names = append(names, address.String())
	}
	return names
}

// publicAddresses returns the public addresses on which flannel listens.
func (t *inspector) publicAddresses(ctx context.Context, family vxlanguard.Family) (public []string) {
	out, _ := t.Host.Probe(ctx, "ip", "-o", "address", "show") // without it, none is known
	for line := range strings.Lines(string(out)) {
		words := strings.Fields(line) // "2: eth0 inet 203.0.113.5/24 scope global eth0"
		if len(words) < 4 || words[1] == family.Device || words[1] == "cni0" {
			continue
		}
		text, _, _ := strings.Cut(words[3], "/")
		address, err := netip.ParseAddr(text)
		if err == nil && family.Has(address) && vxlanguard.IsPublic(address) {
			public = append(public, address.String())
		}
	}
	return public
}

// restoreGuard restarts flannel, whose script then writes the rules again.
func (t *Task) restoreGuard(ctx context.Context) error {
	if err := t.restartFlannel(ctx); err != nil {
		return err
	}
	const limit = 20 * time.Second
	isRestored := wait.Condition{What: "flannel has set its rules", Check: func(ctx context.Context) (bool, string, error) {
		return t.text(ctx, vxlanguard.RecordFile) != "" && t.examineGuard(ctx) == nil, "", nil
	}}
	if wait.For(ctx, limit, isRestored) == nil {
		return nil
	}
	return t.removeAbandonedList(ctx) // the next examination names whatever is left
}

// removeAbandonedList removes the list of nodes if flannel's script does not know it, as after the restore of older data.
func (t *Task) removeAbandonedList(ctx context.Context) error {
	record := vxlanguard.ReadRecord(ctx, t.Host)
	for _, family := range vxlanguard.Families() {
		if record.State(family, vxlanguard.NodesChain) != "" {
			continue
		}
		rules, _ := record.Rules(ctx, t.Host, family) // the machine may lack the family
		for _, command := range rules.Removal(vxlanguard.NodesChain) {
			if _, err := t.Host.Exec(ctx, command...); err != nil {
				return err
			}
		}
	}
	return nil
}
