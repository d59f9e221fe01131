package loadbalancer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/templates/lbfiles"
)

// AskLimit is how long a cluster or a server may take to answer a question
// whose answer is optional or also known from elsewhere.
const AskLimit = 5 * time.Second

// findServers takes the list of servers from the cluster if that answers,
// else from the flags and the configuration, else from the file that is
// there: once a list was right, nothing that is only unreachable empties it.
func (b *Balancer) findServers(ctx context.Context) error {
	given, err := b.givenServers()
	if err != nil {
		return err
	}
	have, _, err := Installed(ctx, b.Host, b.Program)
	if err != nil {
		return err
	}
	b.Servers = given
	if len(given) == 0 {
		b.Servers = have
	}
	if b.in.Kubeconfig != "" {
		asked, endpoint, err := b.Ask(ctx, b.in.Kubeconfig, slices.Concat(have, given))
		switch {
		case err == nil:
			b.Servers, b.Endpoint = asked, cmp.Or(b.Endpoint, endpoint)
		case len(b.Servers) == 0 && errors.Is(err, ErrNoServers):
			return faults.CodeFailed.Fault("the cluster names no API server to balance between", err,
				"name each control plane: --server cp-1=10.0.0.11:6443",
				"or wait until an API server is ready, on a control-plane node: kubectl get --raw /readyz?verbose")
		case len(b.Servers) == 0:
			return err
		default:
			b.Warnings = append(b.Warnings, "cannot list the cluster's API servers, so the list is as given: "+err.Error())
		}
	}
	if b.Program.Balances() && len(b.Servers) == 0 {
		return usage("no control plane to balance between is given", "name each: --server cp-1=10.0.0.11:6443", "or give a kubeconfig of a cluster that runs: --kubeconfig")
	}
	if b.Servers, err = lbfiles.Sort(b.Servers); err != nil {
		return usage(err.Error(), "see each --server")
	}
	return nil
}

// givenServers are those of the flags, and the first control plane of the
// configuration.
func (b *Balancer) givenServers() ([]lbfiles.Server, error) {
	list, err := parseServers(b.in.Servers)
	if c := b.in.Config; c != nil && c.Local.Address.IsValid() && len(list) == 0 && err == nil {
		list = append(list, lbfiles.Server{
			Name:    cmp.Or(c.Node.Name, lbfiles.NameOf(c.Local.Address)),
			Address: netip.AddrPortFrom(c.Local.Address, cmp.Or(c.Local.Port, config.DefaultBindPort)),
		})
	}
	return list, err
}

// parseServers parses the values of --server. It returns a *faults.Fault for
// one that is not valid.
func parseServers(list []string) ([]lbfiles.Server, error) {
	var servers []lbfiles.Server
	for _, s := range list {
		server, err := lbfiles.ParseServer(s)
		if err != nil {
			return nil, usage("--server: " + err.Error())
		}
		servers = append(servers, server)
	}
	return servers, nil
}

// Find returns the API servers that are given or, where none is, those that the
// cluster names or else those that the balancer on this host has. API is nil
// if the cluster cannot be reached; warn gets the reason why the cluster
// did not name them. The error is of the given ones.
func Find(ctx context.Context, files host.Files, given []string, api kube.API, warn func(string)) ([]lbfiles.Server, error) {
	list, err := parseServers(given)
	if err != nil || len(list) > 0 {
		return list, err
	}
	if api != nil {
		limited, cancel := context.WithTimeout(ctx, AskLimit)
		defer cancel()
		list, err := Servers(limited, api, Names(limited, api))
		if err == nil {
			return list, nil
		}
		warn("could not read the list of control planes from the cluster: " + err.Error())
	}
	for _, p := range []Program{HAProxy, Nginx} {
		if list, _, err := Installed(ctx, files, p); err == nil && len(list) > 0 {
			return list, nil
		}
	}
	return nil, nil
}

// HoldsVirtual says whether Keepalived on this host may hold the address.
func HoldsVirtual(ctx context.Context, files host.Files, address string) bool {
	data, err := files.ReadFile(ctx, Keepalived.File())
	if err != nil {
		return false
	}
	for line := range strings.Lines(string(data)) {
		if word, _, _ := strings.Cut(strings.TrimSpace(line), "/"); word == address {
			return true
		}
	}
	return false
}

// Installed are those in the program's file as hactl wrote it.
func Installed(ctx context.Context, h host.Files, p Program) ([]lbfiles.Server, lbfiles.Origin, error) {
	data, err := nodefiles.ReadIfExists(ctx, h, p.File())
	origin := lbfiles.OriginOf(data)
	if err != nil || origin != lbfiles.Own {
		return nil, origin, err
	}
	return lbfiles.Servers(data), origin, nil
}

// names are those that clients will use, as far as they are known.
func (b *Balancer) names() []string {
	var names []string
	if !b.Endpoint.IsZero() {
		names = append(names, b.Endpoint.Host)
	}
	if b.Keep.Address.IsValid() {
		names = append(names, b.Keep.Address.Addr().String())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// FixedServers is the warning for a balancer that does not follow the cluster.
const FixedServers = "without --kubeconfig the list is as given: a control plane that joins later gets no connections until it is added"

// warn collects warnings about a file that is correct all the same.
func (b *Balancer) warn(ctx context.Context) {
	if b.Program == Nginx {
		b.Warnings = append(b.Warnings, "one nginx is a single point of failure: while its host is down, the API cannot be reached there; use two hosts and keepalived to avoid that")
	}
	if b.Program.Balances() && b.in.Kubeconfig == "" {
		b.Warnings = append(b.Warnings, FixedServers)
	}
	if a := b.Keep.Address.Addr(); a.IsValid() && !HoldsVirtual(ctx, b.Host, a.String()) {
		if here, err := b.Interfaces(); err == nil && isHere(here, a) {
			b.Warnings = append(b.Warnings, fmt.Sprintf("this host already has the address %s, though Keepalived does not hold it here: if it is the host's own address, use another one as the virtual address", a))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, AskLimit)
	defer cancel()
	missing, answered := apiprobe.Unnamed(ctx, b.Dial, addressesOf(b.Servers), b.names())
	if !answered && b.in.Config != nil {
		missing = unlisted(b.in.Config, b.names())
	}
	for _, name := range missing {
		b.Warnings = append(b.Warnings, fmt.Sprintf("the API servers' certificates are not valid for %s, so clients that use it will refuse them: "+
			"add it to apiServer.certSANs (--apiserver-cert-extra-sans)", name))
	}
}

// unlisted are the names that a cluster made from the configuration would
// not have in its certificates.
func unlisted(c *config.Init, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool {
		return n == c.Cluster.ControlPlaneEndpoint.Host || slices.ContainsFunc(c.Cluster.APIServerSANs, func(san string) bool {
			_, below, wildcard := strings.Cut(san, "*.")
			_, domain, dotted := strings.Cut(n, ".")
			return strings.EqualFold(san, n) || wildcard && dotted && strings.EqualFold(below, domain)
		})
	})
}
