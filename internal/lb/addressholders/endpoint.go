// Package addressholders finds out, on a control plane and without SSH, who holds the addresses of the endpoint and
// who could.
package addressholders

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/templates/lbfiles"
)

// Node is the control plane that looks.
type Node struct {
	Name  string
	Files host.Files
	// Keepalived is the path of that program's configuration.
	Keepalived string
	Addresses  func() ([]netip.Prefix, error)
	Resolve    func(ctx context.Context, name string) ([]netip.Addr, error)
	Dial       apiprobe.Dial
}

// search is one call of Find.
type search struct {
	Node
	endpoint *url.URL
	planes   []corev1.Node
	kubeVIPs []nodeinfo.KubeVIP
}

// Find returns the addresses of the endpoint in admin.conf, nil without that file.
func (n Node) Find(ctx context.Context, api kube.API, kubeVIPs []nodeinfo.KubeVIP) []survival.Address {
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	conf, err := nodefiles.ReadKubeconfig(ctx, n.Files, nodefiles.Conf("admin.conf"))
	if err != nil || conf.Cluster == nil {
		return nil
	}
	s := search{Node: n, kubeVIPs: kubeVIPs}
	if s.endpoint, err = url.Parse(conf.Cluster.Server); err != nil {
		return nil
	}
	addresses, err := s.resolve(ctx)
	if err == nil {
		s.planes, err = roster.Nodes(ctx, api)
	}
	if err != nil {
		return []survival.Address{survival.Unseen(s.endpoint.Hostname())}
	}
	var list []survival.Address
	for _, a := range addresses {
		list = append(list, s.find(ctx, a.Unmap()))
	}
	return list
}

func (s *search) resolve(ctx context.Context) ([]netip.Addr, error) {
	if address, err := netip.ParseAddr(s.endpoint.Hostname()); err == nil {
		return []netip.Addr{address}, nil
	}
	return s.Resolve(ctx, s.endpoint.Hostname())
}

func (s *search) find(ctx context.Context, address netip.Addr) survival.Address {
	prefixes, _ := s.Addresses() // without them, only the API tells
	isHere := slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Addr().Unmap() == address })
	found := survival.Address{Address: address.String()}
	if file, _ := s.Files.ReadFile(ctx, s.Keepalived); lbfiles.OfNode(file) && bytes.Contains(file, []byte(address.String())) {
		found.Holders = s.keepaliveds(ctx, isHere)
		return found
	}
	if found.Holders = holders.Of(s.kubeVIPs, address.String(), s.endpoint.Hostname()); len(found.Holders) > 0 {
		return found
	}
	if owner := s.owner(address); owner != "" {
		holder := survival.Holder{Host: owner, State: survival.Up, Holds: true}
		if own, _ := url.Parse(staticpods.ServerURL(ctx, s.Files)); own != nil && own.Port() == s.endpoint.Port() {
			holder.Servers = []string{owner} // at another port, a load balancer listens
		}
		found.Fixed = true
		found.Holders = []survival.Holder{holder}
		return found
	}
	found.Holders = []survival.Holder{{State: survival.Up, Holds: true}}
	if isHere && !address.IsLoopback() { // something of the user's has put it here, and may move it
		found.Holders = []survival.Holder{{Host: s.Name, State: survival.Up, Holds: true}, {State: survival.Unsure}}
	}
	return found
}

// owner returns the control plane whose own address this is, or "".
func (s *search) owner(address netip.Addr) string {
	for _, n := range s.planes {
		if slices.Contains(roster.Addresses(&n), address.String()) {
			return n.Name
		}
	}
	return ""
}

// keepaliveds asks the load balancers of the other control planes. A Keepalived that waits says nothing,
// so only the address's absence from this node proves that another one runs.
func (s *search) keepaliveds(ctx context.Context, isHere bool) []survival.Holder {
	if !isHere {
		return []survival.Holder{{State: survival.Up, Holds: true}}
	}
	list := make([]survival.Holder, len(s.planes))
	var asking sync.WaitGroup
	for i, n := range s.planes {
		asking.Go(func() { list[i] = survival.Holder{Host: n.Name, State: s.balancerOf(ctx, n)} })
	}
	asking.Wait()
	list = slices.DeleteFunc(list, func(h survival.Holder) bool { return h.Host == s.Name })
	return append(list, survival.Holder{Host: s.Name, State: survival.Up, Holds: true})
}

// balancerOf is Down if a control plane's HAProxy does not run: its Keepalived then takes no address.
func (s *search) balancerOf(ctx context.Context, n corev1.Node) survival.State {
	addresses := roster.Addresses(&n)
	if n.Name == s.Name || len(addresses) == 0 {
		return survival.Unsure
	}
	ctx, cancel := context.WithTimeout(ctx, dialLimit)
	defer cancel()
	conn, err := s.Dial(ctx, "tcp", net.JoinHostPort(addresses[0], s.endpoint.Port()))
	switch {
	case err == nil:
		_ = conn.Close()
	case errors.Is(err, syscall.ECONNREFUSED), !kube.NodeReady(n):
		return survival.Down
	}
	return survival.Unsure
}

// dialLimit is short, because a load balancer that has not answered in time still counts as possible.
const dialLimit = 500 * time.Millisecond
