package loadbalancer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/templates/lbfiles"
)

// completeKeepalived finds what Keepalived needs: the address with its network,
// the interface, and this host's place among the others.
func (b *Balancer) completeKeepalived() error {
	k := &b.Keep
	*k = lbfiles.Keepalived{
		Process: string(HAProxy), Port: b.Port,
		Interface: b.in.Interface, RouterID: b.in.RouterID, Priority: b.in.Priority, State: lbfiles.State(b.in.State),
	}
	here, err := b.Interfaces()
	if err != nil {
		return fmt.Errorf("list the interfaces of this host: %w", err)
	}
	if err := b.chooseAddress(here); err != nil {
		return err
	}
	if err := b.validate(); err != nil {
		return err
	}
	return b.chooseState(here)
}

// validate judges the settings as those of a file, by the names that users have
// for them.
func (b *Balancer) validate() error {
	k := &b.Keep
	lb := config.LoadBalancer{
		VirtualIP: k.Address.Addr(), Bits: k.Address.Bits(), Interface: k.Interface, RouterID: k.RouterID,
		Unicast: b.in.Unicast, Check: string(b.check),
	}
	problems := lb.Validate()
	if b.in.Priority < 0 || b.in.Priority > 254 {
		problems = append(problems, config.Problem{Path: "--priority", What: fmt.Sprintf("%d is not 1 to 254", b.in.Priority)})
	}
	if len(problems) == 0 {
		return nil
	}
	flags := map[string]string{
		"loadBalancer.virtualIP": "--virtual-ip", "loadBalancer.interface": "--interface", "loadBalancer.routerID": "--router-id",
		"loadBalancer.check": "--check",
	}
	if b.in.VirtualIP == "" {
		flags["loadBalancer.virtualIP"] = "the host of --endpoint"
	}
	for i, p := range problems {
		problems[i].Path = words(b.ofNode, cmp.Or(flags[p.Path], p.Path), p.Path)
	}
	return &config.InvalidError{Problems: problems}
}

// chooseAddress finds address, network and interface.
func (b *Balancer) chooseAddress(here []Interface) error {
	given := cmp.Or(b.in.VirtualIP, b.Endpoint.Host)
	k := &b.Keep
	address, bits, err := config.ParseVirtualIP(given)
	if err != nil {
		return usage(fmt.Sprintf("%q is not an address that Keepalived can hold", given), "name the virtual address with its network: --virtual-ip 10.0.0.100/24")
	}
	if bits != 0 {
		k.Address = netip.PrefixFrom(address, bits)
	}
	var around netip.Prefix
	device := ""
	for _, i := range here {
		for _, n := range i.Networks {
			if n.Contains(address) && (k.Interface == "" || k.Interface == i.Name) && n.Bits() > around.Bits() && !n.IsSingleIP() {
				around, device = n, i.Name
			}
		}
	}
	k.Interface = cmp.Or(k.Interface, device)
	if k.Interface == "" {
		return usage(fmt.Sprintf("no interface of this host has a network with the address %s", address),
			"choose an unused address in the network that the hosts share; in a cloud, use its load balancer instead",
			"if your router forwards it to this host, name the interface: "+words(b.ofNode, "--interface", "loadBalancer.interface (--virtual-ip-interface)")+", such as eth0")
	}
	if !k.Address.IsValid() {
		if !around.IsValid() {
			return usage("the network of "+given+" is not known", "name the address with its network: --virtual-ip "+given+"/24")
		}
		k.Address = netip.PrefixFrom(address, around.Bits())
	}
	return nil
}

// chooseState finds state and priority: each host must have another priority.
func (b *Balancer) chooseState(here []Interface) error {
	k := &b.Keep
	switch k.State {
	case "", lbfiles.Main, lbfiles.Backup:
	default:
		return usage(fmt.Sprintf("unknown state %q", k.State), "use --state MASTER on one host and --state BACKUP on the others")
	}
	if len(b.in.Balancers) > 0 {
		if err := b.rankAmong(here); err != nil {
			return err
		}
	}
	switch {
	case k.Priority == 0 && k.State == "":
		return usage("it is not known which host holds the virtual address first",
			"name all hosts, in the same order on each: --balancer 10.0.0.98,10.0.0.99",
			"or say it: --state MASTER on one host, --state BACKUP --priority 100 on another, each with a priority of its own")
	case k.State == "":
		k.State = lbfiles.Main
		if k.Priority < lbfiles.Priority(0, 1) {
			k.State = lbfiles.Backup
		}
	case k.Priority == 0 && k.State == lbfiles.Main:
		k.Priority = lbfiles.Priority(0, 2)
	case k.Priority == 0:
		k.Priority = lbfiles.Priority(1, 2)
	}
	return nil
}

// rankAmong takes this host's place among all.
func (b *Balancer) rankAmong(here []Interface) error {
	k := &b.Keep
	all, err := Addresses(b.in.Balancers)
	if err != nil {
		return err
	}
	if err := b.checkBalancers(all); err != nil {
		return err
	}
	place := slices.IndexFunc(all, func(a netip.Addr) bool { return isHere(here, a) })
	if place < 0 {
		if k.State != "" && k.Priority != 0 && !b.in.Unicast {
			return nil // rendered for another host
		}
		return usage("none of the balancers is this host", "see which addresses it has: ip address", "or say what this host is: --state and --priority")
	}
	k.Priority = cmp.Or(k.Priority, lbfiles.Priority(place, len(all)))
	if k.State == "" {
		k.State = lbfiles.Backup
		if place == 0 {
			k.State = lbfiles.Main
		}
	}
	if b.in.Unicast {
		k.Source = all[place]
		k.Peers = slices.Delete(slices.Clone(all), place, place+1)
	}
	if len(all) < 2 {
		b.Warnings = append(b.Warnings, "only one balancer: when it fails, no other host takes over the virtual address")
	}
	return nil
}

// checkBalancers refuses balancers that cannot share the virtual address.
func (b *Balancer) checkBalancers(all []netip.Addr) error {
	of := words(b.ofNode, "--balancer", "the control planes")
	virtual := b.Keep.Address.Addr()
	for _, a := range all {
		switch {
		case a == virtual:
			return usage(fmt.Sprintf("%s: %s is the virtual address itself, which moves between the hosts", of, a),
				"use as the virtual address one that no machine has")
		case b.ofNode:
		case a.IsUnspecified() || a.IsLoopback() || a.IsMulticast():
			return usage(fmt.Sprintf("%s: %s is not an address at which the other hosts reach this one", of, a), "write them as 10.0.0.98,10.0.0.99")
		case a.Is4() != all[0].Is4():
			return usage(fmt.Sprintf("%s: %s and %s are not of the same IP family", of, all[0], a), "name each host once, by an address of one family")
		}
		if b.in.Unicast && a.Is4() != virtual.Is4() {
			return usage(fmt.Sprintf("%s: %s is not of the IP family of the virtual address %s, so Keepalived cannot send unicast messages to it", of, a, virtual),
				"name the hosts by addresses of that family")
		}
	}
	return nil
}

func isHere(here []Interface, a netip.Addr) bool {
	return slices.ContainsFunc(here, func(i Interface) bool {
		return slices.ContainsFunc(i.Networks, func(n netip.Prefix) bool { return n.Addr() == a })
	})
}

// Addresses reads those of balancers. It returns a fault for what is none, or
// is named twice.
func Addresses(list []string) ([]netip.Addr, error) {
	var all []netip.Addr
	for _, s := range list {
		a, err := netip.ParseAddr(s)
		if err != nil || a.Zone() != "" {
			return nil, usage(fmt.Sprintf("--balancer: %q is not an address", s), "write them as 10.0.0.98,10.0.0.99")
		}
		a = a.Unmap()
		if slices.Contains(all, a) {
			return nil, usage(fmt.Sprintf("--balancer: %s is named twice", a))
		}
		all = append(all, a)
	}
	return all, nil
}
