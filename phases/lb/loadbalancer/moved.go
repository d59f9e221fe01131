package loadbalancer

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/lbfiles"
)

// MovedPhase gives the programs of a control plane the address that their sync unit now names as
// the node's own. The unit cannot do that if it knows no other API server.
func MovedPhase() workflow.Phase[Moved] {
	return workflow.Phase[Moved]{Name: "load-balancer", Title: "update this node's HAProxy and Keepalived", Apply: followMove}
}

// Moved is the input of MovedPhase.
type Moved struct {
	Machine
	// Old are the addresses that this node has lost.
	Old []netip.Addr
	// Moves are those of the other control planes.
	Moves []nodeinfo.Move
}

func followMove(ctx context.Context, m *Moved) error {
	unit, err := nodefiles.ReadIfExists(ctx, m.Host, SyncFile)
	flag := func(name string) string { return strings.Join(units.Values(unit, name), "") }
	if err != nil || flag("own-server") == "" {
		return err
	}
	own, ownErr := lbfiles.ParseServer(flag("own-server"))
	port, portErr := strconv.ParseUint(flag("bind-port"), 10, 16)
	router, routerErr := strconv.Atoi(flag("router-id"))
	others, othersErr := config.ParsePortList(strings.Join(units.Values(unit, "other-ports"), ","))
	if err := cmp.Or(ownErr, portErr, routerErr, othersErr); err != nil {
		return fmt.Errorf("read %s: %w", SyncFile, err)
	}
	servers, _, err := Installed(ctx, m.Host, HAProxy)
	if err != nil {
		return err
	}
	for i, s := range servers {
		servers[i].Address = netip.AddrPortFrom(nodeinfo.Successor(m.Moves, s.Address.Addr()), s.Address.Port())
	}
	servers = slices.DeleteFunc(servers, func(s lbfiles.Server) bool {
		return s.Name == own.Name || s.Address == own.Address || slices.Contains(m.Old, s.Address.Addr())
	})
	if servers, err = lbfiles.Sort(append(servers, own)); err != nil {
		return err
	}
	return Rebalance(ctx, m.Machine, Input{
		OwnServer: own.String(), BindPort: uint16(port), OtherPorts: others, RouterID: router, Check: flag("check"),
		VirtualIP: flag("virtual-ip"), Interface: flag("interface"), Unicast: slices.Contains(cmdline.OfUnit(unit), "--unicast"),
	}, servers)
}
