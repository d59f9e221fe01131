package plan

import (
	"errors"
	"fmt"
	"math/bits"
	"net/netip"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/internal/node/requirements"
	"github.com/hactl/hactl/internal/report"
)

// checkJoinable refuses settings with which a new host could not join.
func (p *preparer) checkJoinable() {
	var problems []config.Problem
	isUnseen := func(problem config.Problem) bool { return !slices.Contains(problems, problem) }
	for _, h := range p.newHosts() {
		problems = append(problems, where(p.Spec.Unjoinable[h.Name], isUnseen)...)
	}
	if len(problems) > 0 {
		p.fail(&config.InvalidError{Problems: problems})
	}
}

// checkFitness refuses all new hosts that their preflight would refuse even after an installation.
func (p *preparer) checkFitness() {
	for _, h := range p.newNodes {
		p.refusals.Add(h.Name, p.judgeFitness(h, p.cluster))
	}
}

func (b *builder) judgeFitness(h spec.Host, cluster *config.Cluster) error {
	skipped := slices.Concat(b.Spec.Init(h).SkipPhases, b.Spec.Join(h, spec.Invitation{}).SkipPhases)
	if slices.Contains(skipped, "preflight") {
		return nil
	}
	f := b.Facts(h)
	return requirements.Judge(f.Resources, requirements.Node{
		Cluster: cluster, ControlPlane: h.Role == spec.ControlPlane,
		Kubelet: f.Kubelet.Installed, Ignore: b.Spec.Registration(h).IgnorePreflight,
	})
}

// checkPodRanges refuses nodes for which no range is left. Other networks than flannel may do without one.
func (p *preparer) checkPodRanges() {
	capacity := p.cluster.NodeCapacity()
	if capacity == 0 || p.Spec.PodNetwork == "" {
		return
	}
	freed := where(p.Spec.Hosts, func(h spec.Host) bool { return p.isNode(h) && h.Absent && p.Lost(h) })
	fresh := where(p.newNodes, func(h spec.Host) bool { return !p.isNode(h) })
	needed := len(p.Nodes) - len(freed) + len(fresh)
	if len(fresh) == 0 || needed <= capacity {
		return
	}
	wider := slices.Clone(p.cluster.Networking.PodSubnets)
	var short []netip.Prefix
	for i, subnet := range wider {
		family := *p.cluster
		family.Networking.PodSubnets = []netip.Prefix{subnet}
		if room := family.NodeCapacity(); room > 0 && room < needed {
			short = append(short, subnet)
			wider[i] = netip.PrefixFrom(subnet.Addr(), subnet.Bits()-bits.Len(uint((needed-1)/room))).Masked()
		}
	}
	p.refusals.Add(fresh[len(fresh)-1].Name, faults.CodeUnsafe.Fault("no range of pod addresses is left for it",
		fmt.Errorf("%s has room for %d nodes", config.Join(short), capacity),
		"widen the range: set networking.podSubnet: "+config.Join(wider)))
}

// podNetworkCheck is the name under which ignorePreflightErrors accepts the files of another network.
const podNetworkCheck = "PodNetwork"

// checkCNIFiles refuses new hosts that have the files of another pod network: a runtime uses the
// first, so their pods would not start, or get wrong addresses.
func (p *preparer) checkCNIFiles() {
	for _, h := range p.newNodes {
		if err := p.judgeCNIFiles(h); err != nil {
			p.refusals.Add(h.Name, err)
		} else if foreign := p.foreignCNIFiles(h); len(foreign) > 0 {
			p.note("%s has the configuration of a pod network already: %s", h.Name, cniPaths(foreign))
		}
	}
}

func (b *builder) judgeCNIFiles(h spec.Host) error {
	foreign := b.foreignCNIFiles(h)
	ignored := slices.ContainsFunc(b.Spec.Registration(h).IgnorePreflight, func(name string) bool {
		return strings.EqualFold(name, podNetworkCheck) || strings.EqualFold(name, "all")
	})
	if len(foreign) == 0 || ignored || !b.Spec.NamesPodNetwork() {
		return nil
	}
	return faults.CodeUnsafe.Fault("it has another pod network", errors.New("it has "+cniPaths(foreign)),
		"if that is left from a previous cluster, remove it, and reboot the host",
		"if this is intentional, add "+podNetworkCheck+" to ignorePreflightErrors in its nodeRegistration")
}

// foreignCNIFiles returns a host's CNI files that no joined node has, and that no network chart will replace.
func (b *builder) foreignCNIFiles(h spec.Host) []string {
	return where(b.cniFilesOf(h), func(name string) bool {
		usesIt := func(node spec.Host) bool {
			return b.Facts(node).Joined() && slices.Contains(b.Facts(node).CNIFiles, name)
		}
		return !b.isNamedAfterNetwork(name) && !slices.ContainsFunc(b.Answering(spec.ControlPlane, spec.Worker), usesIt)
	})
}

// isNamedAfterNetwork recognizes a file such as 10-calico.conflist as belonging to the chart calico, which
// will replace it.
func (b *builder) isNamedAfterNetwork(file string) bool {
	words := func(text string) []string {
		return strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) })
	}
	var ofCharts []string
	for _, c := range b.Spec.Charts[:b.Spec.NetworkCharts] {
		ofCharts = append(ofCharts, words(c.Name+" "+path.Base(c.Reference))...)
	}
	ofFile := words(strings.TrimSuffix(file, path.Ext(file)))
	return len(ofFile) > 0 && !slices.ContainsFunc(ofFile, func(word string) bool { return !slices.Contains(ofCharts, word) })
}

// warnOfPublicNodes names the new nodes whose tunnel may cross the Internet.
func (p *preparer) warnOfPublicNodes() {
	if public := p.publicNodes(p.newNodes); len(public) > 0 {
		p.caveat(vxlanguard.Advice(report.Names(names(public), report.Most)))
	}
}

// checkVirtualNetwork refuses the new hosts of a new cluster that would refuse its virtual address
// themselves, but only after the installation.
func (p *preparer) checkVirtualNetwork() {
	virtual := p.Spec.VirtualIP()
	if !virtual.IsValid() || p.State.Cluster != nil {
		return
	}
	lb := p.Spec.Cluster.LoadBalancer
	var doubtful []string
	var warning string
	for _, h := range where(p.newHosts(), p.Balances) {
		c := vrrp.Outside(virtual, p.networksOf(h))
		switch {
		case c == nil:
		case h.Role == spec.LoadBalancer: // the file names no interface for those
			p.refusals.Add(h.Name, faults.CodePreflight.Fault(c.What, errors.New(c.Why), c.Fix))
		case lb.Interface == "":
			p.refusals.Add(h.Name, faults.CodePreflight.Fault(c.What, errors.New(c.Why), c.Fix, vrrp.Routed))
		default:
			doubtful = append(doubtful, h.Name)
			warning = c.OnlyIfRouted()
		}
	}
	if len(doubtful) > 0 {
		p.note("%s: %s", report.Names(doubtful, report.Most), warning)
	}
}

func (p *preparer) networksOf(h spec.Host) (list []netip.Prefix) {
	for _, text := range p.Facts(h).Networks {
		if network, err := netip.ParsePrefix(text); err == nil {
			list = append(list, network)
		}
	}
	return list
}
