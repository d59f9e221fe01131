package plan

import (
	"fmt"
	"maps"
	"math/bits"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/rollout"
	"github.com/hactl/hactl/phases/shared/report"
)

// widensPods reports whether the file gives hactl's flannel a pod range that contains the old one.
func (b *builder) widensPods() bool {
	return b.State.Cluster.Flannel != "" && rollout.WidensPods(b.State.Cluster.Config, &b.Spec.Cluster)
}

// widenPods has a plan of its own: no node may get a new range before all controller managers know it.
func (b *builder) widenPods() {
	for _, h := range b.Spec.Present(allRoles...) {
		for _, subnet := range b.Spec.Cluster.Networking.PodSubnets {
			if subnet.Contains(h.Address) {
				b.refuse(h, "the pod range "+subnet.String()+" contains its address", "choose a range that no host uses")
			}
		}
	}
	b.skipSilent()
	if b.blocked("the wider pod range") {
		return
	}
	b.continueAfter("the wider pod range, which cannot shrink again")
	cluster := *b.State.Cluster.Config
	b.prepare(&cluster, nil)
	b.rollSettings(b.withDisruptiveSettings()) // such as the exceptions from a proxy
	b.configure(&cluster)
}

// checkPodRanges refuses nodes for which no range is left. Other networks than flannel may do without one.
func (b *builder) checkPodRanges(cluster *config.Cluster, newNodes []spec.Host) {
	capacity := cluster.NodeCapacity()
	if capacity == 0 || b.Spec.PodNetwork == "" {
		return
	}
	freed := where(b.Spec.Hosts, func(h spec.Host) bool { return b.isNode(h) && h.Absent && b.Lost(h) })
	fresh := where(newNodes, func(h spec.Host) bool { return !b.isNode(h) })
	needed := len(b.Nodes) - len(freed) + len(fresh)
	if len(fresh) == 0 || needed <= capacity {
		return
	}
	wider := slices.Clone(cluster.Networking.PodSubnets)
	var short []netip.Prefix
	for i, subnet := range wider {
		family := *cluster
		family.Networking.PodSubnets = []netip.Prefix{subnet}
		if room := family.NodeCapacity(); room > 0 && room < needed {
			short = append(short, subnet)
			wider[i] = netip.PrefixFrom(subnet.Addr(), subnet.Bits()-bits.Len(uint((needed-1)/room))).Masked()
		}
	}
	b.refusals.Add(fresh[len(fresh)-1].Name, phases.CodeUnsafe.Fault("no range of pod addresses is left for it",
		fmt.Errorf("%s has room for %d nodes", config.Join(short), capacity),
		"widen the range: set networking.podSubnet: "+config.Join(wider)))
}

// noteSmallRanges names the Nodes whose ranges are too small for the file's maxPods, whatever size new Nodes get.
func (b *builder) noteSmallRanges(cluster *config.Cluster) {
	small := where(slices.Sorted(maps.Keys(b.State.Cluster.Nodes)), func(name string) bool {
		return slices.ContainsFunc(b.State.Cluster.Nodes[name].Spec.PodCIDRs, func(text string) bool {
			nodeRange, err := netip.ParsePrefix(text)
			_, lacks := cluster.LacksPodAddresses(nodeRange)
			return err == nil && lacks
		})
	})
	if len(small) > 0 {
		b.note("the pod ranges of %s have fewer addresses than maxPods; a Node keeps its range until it is removed and joins again",
			report.Names(small, report.Most))
	}
}
