package node

import (
	"context"
	"debug/buildinfo"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// readAdmin reads what a control plane knows of its cluster without the API.
func (s *survey) readAdmin(ctx context.Context) {
	if s.Role != nodeinfo.ControlPlane {
		return
	}
	// An administrator may have removed or replaced the file, which is not a problem of the node.
	if k, err := nodefiles.ReadKubeconfig(ctx, s.m.Host, nodefiles.Conf("admin.conf")); err == nil && k.Cluster != nil {
		s.Cluster = nodeinfo.Cluster{Name: k.Contexts[k.CurrentContext].Cluster, Server: k.Cluster.Server}
	}
}

// readEtcdClients reads the kernel's established connections to etcd's client port; see proc_net(5).
func (s *survey) readEtcdClients(ctx context.Context) {
	const clientPort, established = ":094B", "01"
	if s.Role != nodeinfo.EtcdHost {
		return
	}
	for line := range strings.Lines(s.text(ctx, "/proc/net/tcp") + "\n" + s.text(ctx, "/proc/net/tcp6")) {
		f := strings.Fields(line)
		if len(f) < 4 || !strings.HasSuffix(f[1], clientPort) || f[3] != established {
			continue
		}
		if client := kernelAddress(f[2]); client.IsGlobalUnicast() && !slices.Contains(s.Addresses, client.String()) {
			s.EtcdClients = append(s.EtcdClients, client.String())
		}
	}
	slices.Sort(s.EtcdClients)
	s.EtcdClients = slices.Compact(s.EtcdClients)
}

// readStalledPeers finds the members with a connection to this one's peer port that keeps being retransmitted. etcd
// sends on each every two seconds, but reports such a link as intact for minutes.
func (s *survey) readStalledPeers(ctx context.Context) {
	const established, manyRetransmits = "01", 4 // which take three seconds
	if s.member == nil {
		return
	}
	first, _, _ := strings.Cut(s.member("initial-advertise-peer-urls"), ",")
	port, _ := strconv.ParseUint(first[strings.LastIndex(first, ":")+1:], 10, 16)
	for line := range strings.Lines(s.text(ctx, "/proc/net/tcp") + "\n" + s.text(ctx, "/proc/net/tcp6")) {
		f := strings.Fields(line)
		if len(f) < 7 || !strings.HasSuffix(f[1], fmt.Sprintf(":%04X", port)) || f[3] != established {
			continue
		}
		retransmits, _ := strconv.ParseUint(f[6], 16, 32)
		peer := kernelAddress(f[2]).String()
		if retransmits >= manyRetransmits {
			s.EtcdStalled = append(s.EtcdStalled, peer)
		}
	}
	slices.Sort(s.EtcdStalled)
	s.EtcdStalled = slices.Compact(s.EtcdStalled)
}

// kernelAddress reads ADDRESS:PORT in hexadecimal, in which each 32 bits have the machine's byte order.
func kernelAddress(text string) netip.Addr {
	digits, _, _ := strings.Cut(text, ":")
	raw, _ := hex.DecodeString(digits) // anything else has no valid length
	for i := 0; i+4 <= len(raw); i += 4 {
		binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
	}
	address, _ := netip.AddrFromSlice(raw)
	return address.Unmap()
}

// readInstalled describes the installed hactl, unless that is the one which runs.
func (s *survey) readInstalled(ctx context.Context) {
	if own, _ := os.Executable(); own == nodeinfo.InstallPath || !nodefiles.Any(ctx, s.m.Host, nodeinfo.InstallPath) {
		return
	}
	version, err := s.probe(ctx, nodeinfo.InstallPath, "version", "--output", "short")
	if err != nil { // a damaged copy is worth replacing
		return
	}
	s.Hactl.Version = version
	if info, err := buildinfo.ReadFile(nodeinfo.InstallPath); err == nil {
		s.Hactl.Committed = nodeinfo.CommitTime(info)
	}
}
