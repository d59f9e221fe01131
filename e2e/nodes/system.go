//go:build linux

package nodes

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/e2e/build"
)

// Network describes the nodes' interface. The zero value is an IPv4 /24.
type Network struct {
	// Wide makes the networks a /16 and a /48.
	Wide bool
	// IPv6 gives each node its Address6, and a default route. The lab's own servers have only IPv4.
	IPv6 bool
}

func (w Network) bits() int {
	if w.Wide {
		return 16
	}
	return subnet.Bits()
}

func (w Network) bits6() int {
	if w.Wide {
		return 48
	}
	return 64
}

// otherSystem is the system of the nodes with which a lab has started, if that is not Debian.
type otherSystem struct {
	System      build.System
	Nodes       []string
	Root, Layer string
}

// otherSystem builds the system of the options, and gives the artifacts its mirror.
func (o Options) otherSystem(ctx context.Context, wanted build.Options, names []string, a *build.Artifacts) (*otherSystem, error) {
	if o.System == "" || o.System == build.Debian {
		return nil, nil
	}
	if !o.Bare || o.MoreSoftware {
		return nil, errors.New("only bare nodes without further software can be like another system")
	}
	built, err := build.EnsureSystem(ctx, wanted, o.System)
	if err != nil {
		return nil, err
	}
	a.Mirror = built.Mirror
	return &otherSystem{System: o.System, Nodes: slices.Clone(names), Root: built.Root, Layer: built.NodeLayer}, nil
}

// System returns what the node is like.
func (n *Node) System() build.System {
	if other := n.lab.record.Other; other != nil && slices.Contains(other.Nodes, n.name) {
		return other.System
	}
	return build.Debian
}

const (
	seedDir        = "var/lib/cloud/seed/nocloud/"
	connectionFile = "etc/NetworkManager/system-connections/host0.nmconnection"
)

// configureNetwork adds the files from which the node's system configures its interface.
func (n *Node) configureNetwork(files map[string][]byte) {
	network := n.lab.record.Network
	own, own6 := fmt.Sprint(n.address, "/", network.bits()), fmt.Sprint(n.Address6(), "/", network.bits6())
	switch n.System() {
	case build.UbuntuLike:
		addresses, routes := own, fmt.Sprintf("{to: default, via: %s}", gateway)
		if network.IPv6 {
			addresses += fmt.Sprintf(", %q", own6)
			routes += fmt.Sprintf(`, {to: "::/0", via: %q}`, address6(gateway))
		}
		files[seedDir+"network-config"] = fmt.Appendf(nil,
			"{version: 2, ethernets: {host0: {addresses: [%s], routes: [%s], nameservers: {addresses: [%s]}}}}\n", addresses, routes, gateway)
		files[seedDir+"meta-data"] = fmt.Appendf(nil, "{instance-id: %[1]s, local-hostname: %[1]s}\n", n.name)
		files[seedDir+"user-data"] = fmt.Appendf(nil,
			"#cloud-config\nmanage_etc_hosts: true\nusers: [{name: %s, shell: /bin/bash, sudo: 'ALL=(ALL) NOPASSWD:ALL'}]\n", n.System().User())
		delete(files, "etc/resolv.conf") // it is systemd-resolved's
	case build.RHELLike:
		ipv6 := "method=link-local"
		if network.IPv6 {
			ipv6 = fmt.Sprintf("method=manual\naddress1=%s,%s", own6, address6(gateway))
		}
		files[connectionFile] = fmt.Appendf(nil,
			"[connection]\nid=host0\ntype=ethernet\ninterface-name=host0\n\n[ipv4]\nmethod=manual\naddress1=%s,%s\ndns=%[2]s;\n\n[ipv6]\n%s\n", own, gateway, ipv6)
	case build.Debian:
		if network.IPv6 {
			files["etc/hactl-lab/routes"] = fmt.Appendf(nil, "address replace %s dev host0 nodad\nroute replace ::/0 via %s\n", own6, address6(gateway))
		}
	}
}
