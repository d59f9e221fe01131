package check

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/machine/resolver"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/port/cri"
)

// forwardsAsHost matches a Corefile that takes its servers from the pod's resolv.conf.
var forwardsAsHost = regexp.MustCompile(`(?m)^\s*forward\s+\.\s+/etc/resolv\.conf\b`)

// tryUpstream tries name servers only where they have changed.
func (p *prober) tryUpstream(ctx context.Context) Observation {
	former, present := machinestate.LostNameServers(ctx, p.Host, p.Network.Dial)
	if former == nil {
		return p.tryForwarding(ctx)
	}
	what := fmt.Sprintf("its name servers have changed from %s, which answered when the check passed, to %s", former, present)
	const fix = "give it one that answers, in " + resolver.File + " or in what writes that file; if it needs none, remove " + machinestate.File
	return Observation{
		Paths:  []Path{Path{Kind: Upstream, From: p.Node}.with(Broken, fmt.Sprintf("none of its name servers answers: %s", present))},
		Causes: []Cause{{Node: p.Node, Breaks: []Kind{Upstream}, What: what, Fix: say(fix)}},
	}
}

// tryForwarding finds DNS pods that forward to other servers than this host uses: a pod keeps the resolv.conf of its
// start. Only then does it send a query, and only to those two sets of servers.
func (p *prober) tryForwarding(ctx context.Context) (seen Observation) {
	file := resolver.File
	if configured := kubeletconf.Read(ctx, p.Host).ResolvConf; configured != nil {
		file = *configured
	}
	own, err := resolver.Read(ctx, p.Host, file)
	if err != nil {
		return seen
	}
	ofHost := own.Servers[:min(len(own.Servers), machinestate.MostNameServers)]
	for _, ofPod := range p.upstreams(ctx) {
		if len(ofPod) == 0 || !slices.ContainsFunc(ofPod, func(a netip.Addr) bool { return !slices.Contains(ofHost, a) }) {
			continue
		}
		var podsWork, hostsWork bool
		var asking sync.WaitGroup
		asking.Go(func() { podsWork = machinestate.AnyAnswers(ctx, p.Network.Dial, ofPod, machinestate.Patiently) })
		asking.Go(func() { hostsWork = machinestate.AnyAnswers(ctx, p.Network.Dial, ofHost, machinestate.Patiently) })
		asking.Wait()
		// Pods cannot use a server on the loopback, so a restart would stop them.
		usable := hostsWork && !slices.ContainsFunc(ofHost, netip.Addr.IsLoopback)
		what := fmt.Sprintf("its DNS pods forward to %s, but %s now has %s", ofPod, file, ofHost)
		path := Path{Kind: Upstream, From: p.Node}
		switch {
		case !podsWork && usable:
			path = path.with(Broken, fmt.Sprintf("%s does not answer, and %s does", ofPod, ofHost))
			seen.Causes = []Cause{p.restarting(machinestate.CoreDNS, Cause{Node: p.Node, Breaks: []Kind{Upstream}, What: what})}
		case !podsWork:
			path = path.with(Unchecked, what+"; pods get no answer from either")
		case !usable:
			path = path.with(Unchecked, what+", which would not answer them after a restart")
		default:
			path = path.with(Unchecked, what+"; both answer, and a restart of those pods switches")
		}
		seen.Paths = []Path{path}
		break
	}
	return seen
}

// upstreams returns the name servers of each pod of CoreDNS on this node.
func (p *prober) upstreams(ctx context.Context) (list [][]netip.Addr) {
	finder, can := p.Runtime.(processFinder)
	if !can {
		return nil
	}
	containers, _ := p.Runtime.Containers(ctx, cri.Filter{Namespace: metav1.NamespaceSystem, Name: machinestate.CoreDNS}) // the other paths show why
	for _, c := range containers {
		if c.State != cri.Running {
			continue
		}
		pid, err := finder.PID(ctx, c.ID)
		root := fmt.Sprintf("/proc/%d/root", pid)
		corefile, _ := p.Host.ReadHead(ctx, root+"/etc/coredns/Corefile", 64<<10)
		if err == nil && forwardsAsHost.Match(corefile) {
			settings, _ := resolver.Read(ctx, p.Host, root+resolver.File) // it may have just ended
			list = append(list, settings.Servers[:min(len(settings.Servers), machinestate.MostNameServers)])
		}
	}
	return list
}
