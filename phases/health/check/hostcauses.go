package check

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/config/ranges"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/machine/forwarding"
	"github.com/hactl/hactl/internal/machine/kmod"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/machine/resolver"
	"github.com/hactl/hactl/internal/node/cnifiles"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

// hostCauses returns what this machine has that can break paths.
func (p *prober) hostCauses(ctx context.Context) (causes []Cause) {
	add := func(breaks []Kind, what string, fix faults.Action) {
		causes = append(causes, Cause{Node: p.Node, Breaks: breaks, What: what}.with(fix))
	}
	for _, key := range []string{forwarding.IPv4, "net/ipv4/conf/flannel.1/forwarding", "net/ipv4/conf/cni0/forwarding"} {
		off, _ := forwarding.IsOff(ctx, p.Host, key)
		if off {
			fix := faults.Here.Run("", "sysctl -w "+key+"=1").Then("and look in /etc/sysctl.d for what turns it off")
			causes = append(causes, Cause{Node: p.Node, Breaks: podTraffic(), What: noForwarding(key), Thing: key}.with(fix))
			break
		}
	}
	if nodefiles.Any(ctx, p.Host, "/sys/class/net/cni0") && p.setting(ctx, "/proc/sys/net/bridge/bridge-nf-call-iptables") != "1" {
		add(serviceTraffic(), "packets on its bridge bypass the rules of Services",
			faults.Here.Run("", "modprobe br_netfilter; sysctl -w net.bridge.bridge-nf-call-iptables=1"))
	}
	if !hasCNIConfig(ctx, p.Host) {
		add([]Kind{PodStart}, cniDir+" has no configuration of a pod network",
			faults.Say("install a pod network, or restart its pod on this node"))
	}
	for _, device := range []string{"flannel.1", "vxlan.calico", "cilium_vxlan", "cni0"} {
		const up = 1 // IFF_UP
		if flags, err := strconv.ParseUint(p.setting(ctx, "/sys/class/net/"+device+"/flags"), 0, 32); err == nil && flags&up == 0 {
			add(podTraffic(), "its device "+device+" is down",
				faults.Here.Run("", "ip link set "+device+" up").Then("and restart the pod network's pod on this node"))
			if device == flannelDevice && p.hasOwnFlannel(ctx) {
				causes[len(causes)-1] = p.restarting(machinestate.Flannel, causes[len(causes)-1])
			}
		}
	}
	if strings.Contains(strings.Join(cnifiles.List(ctx, p.Host), " "), "flannel") && kmod.Lacks(ctx, p.Host, "vxlan") {
		add(append(podTraffic(), PodStart), "its kernel lacks the module vxlan, which flannel needs", faults.Say(kmod.ExtraPackages))
	}
	if cause, found := p.offloadCause(ctx); found {
		causes = append(causes, cause)
	}
	if what, fix := p.mtuProblem(ctx); what != "" {
		add([]Kind{FullSize}, what, faults.Say(fix))
	}
	if cause, found := p.routeCause(ctx); found {
		causes = append(causes, cause)
	}
	if dns := p.resolver.Servers; len(dns) > 0 && p.Setup.APIService.IsValid() && !near(dns[0], p.Setup.APIService.Addr()) {
		add([]Kind{DNS}, fmt.Sprintf("its kubelet gives pods the name server %s, which is not the address of a Service", dns[0]),
			faults.Say("see clusterDNS in /var/lib/kubelet/config.yaml"))
		causes[len(causes)-1].Symptom = true // a cache on the node has such an address, too
	}
	if fault := resolver.Loop(ctx, p.Host, kubeletconf.Read(ctx, p.Host).ResolvConf); fault != nil {
		add([]Kind{DNS, NodeToService}, fault.What, faults.Say(fault.Fixes[0].String()))
	}
	return append(causes, p.filterCauses(ctx)...)
}

// filterCauses returns the rules that drop packets, which healthy machines have too, and the ports that
// a firewall lacks.
func (p *prober) filterCauses(ctx context.Context) (causes []Cause) {
	for _, f := range firewall.Filters(ctx, p.Host) {
		breaks := podTraffic()
		if !f.OnlyForwarded {
			breaks = append(breaks, Kubelet, Endpoint)
		}
		causes = append(causes, Cause{Node: p.Node, Breaks: breaks, What: f.What, Vague: true})
	}
	kind := firewall.Active(ctx, p.Host)
	// A firewall that has let the check pass may admit the traffic by other rules. The record shows what it has lost.
	if kind == firewall.None || machinestate.IsRecorded(ctx, p.Host) {
		return causes
	}
	const kubeletPort = 10250
	ofKubelet := firewall.TCP(cmp.Or(kubeletconf.Read(ctx, p.Host).Port, kubeletPort))
	needed := []firewall.Opening{ofKubelet}
	if nodefiles.Any(ctx, p.Host, "/sys/class/net/"+flannelDevice) {
		needed = append(needed, firewall.Flannel)
	}
	missing, _ := kind.Missing(ctx, p.Host, p.underlay(), needed...) // unread rules prove nothing
	for _, port := range missing {
		c := Cause{Node: p.Node, Breaks: []Kind{PodToPod, APIToPod}, What: fmt.Sprintf("%s has no rule for %s", kind, port)}
		if port == ofKubelet {
			c.Breaks = []Kind{Kubelet}
		}
		causes = append(causes, c.with(faults.Here.Run("set openFirewall: true in the cluster's file, or", kind.Command(port))))
	}
	return causes
}

const flannelDevice = "flannel.1"

// hasOwnFlannel reports whether the pod network is hactl's, which always uses flannelDevice for IPv4.
func (p *prober) hasOwnFlannel(ctx context.Context) bool {
	files := cnifiles.List(ctx, p.Host)
	return len(files) > 0 && strings.Contains(files[0], machinestate.Flannel)
}

// restarting returns a cause whose fix is the restart of one of hactl's pods on this node.
func (p *prober) restarting(pod string, c Cause) Cause {
	c.Restart = pod
	return c.with(faults.Here.Run("restart its "+pod, "hactl node repair --suspect "+pod))
}

// offloadCause names VMware's network driver, with which flannel's packets can leave with wrong checksums
// (flannel issue 2152). Most such machines work, so the cause is vague.
func (p *prober) offloadCause(ctx context.Context) (Cause, bool) {
	if !nodefiles.Any(ctx, p.Host, "/sys/class/net/flannel.1") {
		return Cause{}, false
	}
	device := p.underlay()
	properties, _ := p.Host.ReadHead(ctx, "/sys/class/net/"+device+"/device/uevent", 4096) // a virtual device has none
	if !strings.Contains(string(properties), "DRIVER=vmxnet3\n") {
		return Cause{}, false
	}
	what := "its interface " + device + " has the driver vmxnet3, whose checksum offload can damage flannel's packets; " +
		"see: hactl help troubleshooting.md known-issues"
	return Cause{Node: p.Node, Breaks: podTraffic(), What: what, Vague: true}, true
}

// near reports whether two addresses can be in one service subnet, which has at most 20 bits.
func near(a, b netip.Addr) bool { return netip.PrefixFrom(b, b.BitLen()-20).Contains(a) }

// setting returns the value in a file of the kernel, "" if there is none.
func (p *prober) setting(ctx context.Context, file string) string {
	data, _ := p.Host.ReadHead(ctx, file, 64)
	return strings.TrimSpace(string(data))
}

func (p *prober) peerAddress() (netip.Addr, bool) {
	i := slices.IndexFunc(p.Setup.Pods, func(t Target) bool { return t.Node != p.Node && len(t.Addresses) > 0 })
	if i < 0 {
		return netip.Addr{}, false
	}
	return p.Setup.Pods[i].Addresses[0], true
}

// mtuProblem compares the pod's MTU with those of the devices that its packets pass.
func (p *prober) mtuProblem(ctx context.Context) (what, fix string) {
	peer, found := p.peerAddress()
	if !found || p.pod == nil {
		return "", ""
	}
	pod, err := p.pod.Route(peer)
	if err != nil {
		return "", ""
	}
	const vxlanHeaders = 50
	needs := map[string]int{"cni0": pod.PacketSize(), "flannel.1": pod.PacketSize()}
	if underlay := p.underlay(); underlay != "" {
		needs[underlay] = pod.PacketSize()
		if nodefiles.Any(ctx, p.Host, "/sys/class/net/flannel.1", "/sys/class/net/vxlan.calico") {
			needs[underlay] += vxlanHeaders
		}
	}
	for device, need := range needs {
		if has, err := strconv.Atoi(p.setting(ctx, "/sys/class/net/"+device+"/mtu")); err == nil && has < need {
			return fmt.Sprintf("its device %s has the MTU %d, but the packets of pods need %d", device, has, need),
				"give all nodes the same MTU, then restart the pod network's pods and the others"
		}
	}
	return "", ""
}

// underlay names the interface that leads to the other nodes.
func (p *prober) underlay() string {
	candidates := slices.DeleteFunc(slices.Clone(p.Setup.APIServers), func(t Target) bool { return len(t.Addresses) == 0 })
	if endpoint, err := netip.ParseAddrPort(p.Setup.Endpoint); err == nil {
		candidates = append(candidates, Target{Addresses: []netip.Addr{endpoint.Addr()}})
	}
	for _, server := range candidates {
		if route, err := p.Network.Route(server.Addresses[0]); err == nil && !route.Source.IsLoopback() {
			return route.Interface.Name
		}
	}
	return ""
}

// routeCause finds a pod that the machine has no route to, or one that bypasses flannel's device.
func (p *prober) routeCause(ctx context.Context) (Cause, bool) {
	own := p.hasOwnFlannel(ctx)
	var unrouted, bypassing string
	var bypassed netip.Addr
	tunnels := false
	for _, peer := range p.Setup.Pods {
		if peer.Node == p.Node || len(peer.Addresses) == 0 {
			continue
		}
		switch route, err := p.Network.Route(peer.Addresses[0]); {
		case err != nil:
			unrouted = "it has no route to the pods of " + peer.Node
		case route.Interface.Name == flannelDevice:
			tunnels = true
		default:
			bypassing = "its route to the pods of " + peer.Node + " leads to " + route.Interface.Name + ", not to " + flannelDevice
			bypassed = peer.Addresses[0]
			tunnels = tunnels || own && peer.Addresses[0].Is4()
		}
	}
	if unrouted == "" && (bypassing == "" || !tunnels) {
		return Cause{}, false
	}
	if rival, found := ranges.RouteTo(bypassed, ranges.Read(ctx, p.Host, nil)); found {
		bypassing += "; it has " + ranges.Describe(rival)
	}
	// The route may be lost, or another one may win against it.
	c := Cause{Node: p.Node, Breaks: podTraffic(), What: cmp.Or(unrouted, bypassing), Symptom: true}
	if own {
		c.Restart = machinestate.Flannel
	}
	return c.with(faults.Here.Look("see its routes", "ip route show table all")), true
}
