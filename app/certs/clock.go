package certs

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/wait"
)

// clocks compares this node's clock with those of the other control planes. It works while the
// clock is so wrong that no certificate seems to be valid.
type clocks struct {
	machine *app.Machine
	show    func(ctx context.Context, address string) (*apiprobe.Contact, error)
	ca      keypair.Files
	own     string // the address of this node's API server
	voters  func(context.Context) (all, answering []etcd.Member, err error)
}

// ahead returns the largest difference, and the address of that API server, "" if no other
// control plane answers.
func (c clocks) ahead(ctx context.Context) (by time.Duration, server string) {
	ca, problems := keypair.Load(keypair.From(ctx, c.machine.Host), c.ca)
	if len(problems) > 0 || ca.Cert == nil {
		return 0, ""
	}
	cas := append(slices.Clone(ca.Chain), ca.Cert)
	self, _ := c.show(ctx, c.own) // to which the endpoint may lead
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, address := range c.others(ctx) {
		asking.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
			defer cancel()
			got := c.another(ctx, address, self)
			if got == nil || got.Date.IsZero() || got.Leaf.VerifyHostname("kubernetes") != nil {
				return
			}
			pair := certs.Pair{Cert: got.Leaf, Chain: got.CAs}
			if keypair.Issued(pair, c.ca, cas, certs.Leaf{AnyCommonName: true}, got.Leaf.NotBefore).Stranger() {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if d := c.machine.Now().Sub(got.Date); server == "" || d > by {
				by, server = d, address
			}
		})
	}
	asking.Wait()
	return by, server
}

// another returns the answer of an API server at address other than self, or nil. A load balancer
// may choose this node, so it is asked several times.
func (c clocks) another(ctx context.Context, address string, self *apiprobe.Contact) *apiprobe.Contact {
	const tries = 10
	for range tries {
		got, err := c.show(ctx, address)
		if err != nil {
			return nil
		}
		if self == nil || !got.Leaf.Equal(self.Leaf) {
			return got
		}
	}
	return nil
}

// dialledPeers returns the peer URLs to which this machine has connections, in any state. With a
// wrong clock, etcd does not list its members, and the first member's manifest names no other.
func (c clocks) dialledPeers(ctx context.Context) (urls []string) {
	out, _ := c.machine.Host.Probe(ctx, "ss", "-Htna", "dport = :2380") // without ss, there are none
	for line := range strings.Lines(string(out)) {
		if fields := strings.Fields(line); len(fields) >= 5 {
			urls = append(urls, "https://"+fields[4])
		}
	}
	return urls
}

// others returns the addresses of API servers: the endpoint, which may lead to this node, and
// those on the hosts of the other members of etcd.
func (c clocks) others(ctx context.Context) []string {
	var list []string
	if k, err := nodefiles.ReadKubeconfig(ctx, c.machine.Host, app.AdminKubeconfigs[0]); err == nil && k.Cluster != nil {
		list = append(list, strings.TrimPrefix(k.Cluster.Server, "https://"))
	}
	var peers []string
	if flags, err := membership.ReadFlags(ctx, c.machine.Host, config.ManifestsDir); err == nil && flags != nil {
		peers = etcd.InitialPeers(flags("initial-cluster"))
	}
	if c.voters != nil {
		peers = append(peers, c.dialledPeers(ctx)...)
		all, _, _ := c.voters(ctx) // without an answer, the other sources remain
		for _, m := range all {
			peers = append(peers, m.PeerURLs...)
		}
	}
	_, port, _ := net.SplitHostPort(c.own)
	for _, url := range peers {
		if host := etcd.HostOf(url); roster.IsHost(host) {
			list = append(list, net.JoinHostPort(host, port))
		}
	}
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(address string) bool { return address == c.own })
}
