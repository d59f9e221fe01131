package repair

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
)

const (
	// bridgePorts has an entry for each link on flannel's bridge.
	bridgePorts = "/sys/class/net/cni0/brif"
	// cniResults has what the plugins have answered for each sandbox (github.com/containernetworking/cni, libcni/api.go).
	cniResults = "/var/lib/cni/results"
)

func (t *inspector) isDown(ctx context.Context, link string) bool {
	const up = 1 // IFF_UP
	flags, err := strconv.ParseUint(strings.TrimSpace(t.text(ctx, "/sys/class/net/"+link+"/flags")), 0, 32)
	return err == nil && flags&up == 0
}

// examineBridge finds that the machine has no IPv4 route to the pods on flannel's bridge. The test pod of a check
// would set the bridge up again, and so hide that.
func (t *Task) examineBridge(ctx context.Context, subnets []netip.Prefix, leases []lease) *finding {
	i := slices.IndexFunc(subnets, func(s netip.Prefix) bool { return s.Addr().Is4() })
	routes := t.text(ctx, "/proc/net/route")
	// The first pod gets its link before its lease, and the bridge its address only after both.
	isSettled := func(l lease) bool {
		info, err := t.Host.Stat(ctx, l.file)
		return err == nil && t.Now().Sub(info.Changed) > wait.Busy
	}
	if i < 0 || routes == "" || strings.Contains(routes, "\ncni0\t") || len(t.names(ctx, bridgePorts)) == 0 || !slices.ContainsFunc(leases, isSettled) {
		return nil
	}
	subnet := subnets[i].Masked()
	gateway := netip.PrefixFrom(subnet.Addr().Next(), subnet.Bits())
	addresses, _ := t.Host.Probe(ctx, "ip", "-o", "address", "show", "dev", "cni0") // without ip, the remedy says so
	evidence := "the route " + subnet.String() + " over cni0 is gone"
	switch {
	case t.isDown(ctx, "cni0"):
		evidence = "the link cni0 is down"
	case !strings.Contains(string(addresses), " "+gateway.String()+" "):
		evidence = "cni0 has lost the address " + gateway.String()
	}
	return t.found(nodeinfo.KindPodNetwork, "the bridge of its pods", nodeinfo.Changed, evidence).with(nodeinfo.Start, func(ctx context.Context) error {
		_, down := t.Host.Exec(ctx, "ip", "link", "set", "cni0", "up")
		_, lost := t.Host.Exec(ctx, "ip", "address", "replace", gateway.String(), "dev", "cni0")
		// This fails if the route has come with those, and if another one has its place, which is the operator's.
		_, _ = t.Host.Exec(ctx, "ip", "route", "add", subnet.String(), "dev", "cni0", "proto", "kernel", "src", gateway.Addr().String())
		return errors.Join(down, lost)
	}).orElse("remove the route that has the place of " + subnet.String() + ", and repair again")
}

// examinePodLinks finds running pods whose link is down, gone or off the bridge. No check shows that, because its
// own pods get new links.
func (t *Task) examinePodLinks(ctx context.Context, leases []lease, pods []cri.Sandbox) *finding {
	attached := slices.DeleteFunc(t.names(ctx, bridgePorts), func(link string) bool { return t.isDown(ctx, link) })
	leased := slices.DeleteFunc(slices.Clone(pods), func(p cri.Sandbox) bool {
		return !p.Ready || !slices.ContainsFunc(leases, func(l lease) bool { return l.sandbox == p.ID })
	})
	if len(attached) >= len(leased) {
		return nil
	}
	links := map[string]string{}
	for _, p := range leased {
		if link := t.linkOf(ctx, p); link != "" && !slices.Contains(attached, link) {
			links[p.ID] = link
		}
	}
	cutOff, _ := t.sandboxes(ctx) // a pod that is ending stops before it loses its link
	cutOff = slices.DeleteFunc(cutOff, func(p cri.Sandbox) bool { return !p.Ready || links[p.ID] == "" })
	if len(cutOff) == 0 {
		return nil
	}
	var names []string
	for _, p := range cutOff {
		names = append(names, textfile.Foreign(fmt.Sprintf("%s of %s/%s", links[p.ID], p.Namespace, p.Pod)))
	}
	evidence := "these links are down, or not on the bridge cni0: " + report.Names(names, 3)
	return t.found(nodeinfo.KindPodNetwork, "the network of its pods", nodeinfo.Outdated, evidence).
		with(nodeinfo.Start, func(ctx context.Context) error { return t.staticPods().End(ctx, 5*time.Second, cutOff...) })
}

// linkOf returns the host's end of a pod's link, "" if it is not known.
func (t *inspector) linkOf(ctx context.Context, pod cri.Sandbox) string {
	var cached struct {
		Result struct {
			Interfaces []struct{ Name, Sandbox string }
		}
	}
	_ = json.Unmarshal([]byte(t.text(ctx, cniResults+"/"+flannelPod+"-"+pod.ID+"-eth0")), &cached) // then it has no interfaces
	if list := cached.Result.Interfaces; len(list) > 1 && list[0].Name == "cni0" && list[1].Sandbox == "" {
		return list[1].Name
	}
	return ""
}
