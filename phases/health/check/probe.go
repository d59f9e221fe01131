package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/machine/resolver"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/network"
)

// prober is one run of phase probe.
type prober struct {
	*Task
	pod Network
	// resolver is the pod's resolv.conf.
	resolver resolver.Config
}

func probe(ctx context.Context, t *Task) error {
	t.Seen = Observation{Paths: []Path{}}
	p := &prober{Task: t}
	var attempts []attempt
	if t.Setup.Endpoint != "" {
		attempts = append(attempts, p.reach(Path{Kind: Endpoint}, t.Network, t.Setup.Endpoint))
	}
	if own := t.Setup.podOn(t.Node); own != nil {
		if err := p.enter(ctx, own); err != nil {
			for _, kind := range []Kind{PodToPod, Service, PodToAPI, DNS} {
				t.Seen.Paths = append(t.Seen.Paths, Unprobed(kind, t.Node, "enter the test pod: "+textfile.Foreign(err.Error())))
			}
		} else {
			attempts = slices.Concat(attempts, p.toPods(), p.toServices(), p.toDenied())
		}
	}
	var causes sync.WaitGroup
	var forwarding Observation
	var exec []Path
	causes.Go(func() { exec = p.failedExec(ctx) })
	causes.Go(func() { t.Seen.Causes = append(p.hostCauses(ctx), p.cniCauses(ctx)...) })
	causes.Go(func() { forwarding = p.tryUpstream(ctx) })
	if t.OwnNode && p.pod != nil && t.Setup.APIService.IsValid() {
		awaitServiceRules(ctx, p.pod.Dial, t.Setup.APIService)
	}
	lostProxy := p.restartLateProxy(ctx, attempts)
	senders := p.watchTunnel(ctx)
	paths := t.tryAllAndCatchUp(ctx, attempts)
	refusals := p.guardCauses(ctx, senders())
	causes.Wait()
	t.Seen.Paths = slices.Concat(t.Seen.Paths, paths, lostProxy, forwarding.Paths, exec, p.rejectedFromHost(ctx))
	t.Seen.Causes = slices.Concat(t.Seen.Causes, refusals, forwarding.Causes)
	return context.Cause(ctx)
}

func (p *prober) enter(ctx context.Context, own *Target) error {
	pid, err := p.process(ctx, own.Pod)
	if err != nil {
		return err
	}
	if p.resolver, err = resolver.Read(ctx, p.Host, fmt.Sprintf("/proc/%d/root%s", pid, resolver.File)); err != nil {
		return err
	}
	pod := p.Enter(pid)
	// The process of a sandboxed runtime may be in another namespace than its pod.
	for _, address := range own.Addresses {
		if route, err := pod.Route(address); err != nil || route.Source != address {
			return errors.Join(fmt.Errorf("its process does not have the address %s", address), err)
		}
	}
	p.pod = pod
	return nil
}

// process returns that of a test pod on this node.
func (t *Task) process(ctx context.Context, pod string) (int, error) {
	finder, can := t.Runtime.(processFinder)
	if !can {
		return 0, errors.New("the runtime names no processes")
	}
	container, err := t.container(ctx, pod)
	if err != nil {
		return 0, err
	}
	return finder.PID(ctx, container)
}

// container returns the ID of the main container of a test pod on this node.
func (t *Task) container(ctx context.Context, pod string) (string, error) {
	containers, err := t.Runtime.Containers(ctx, cri.Filter{Namespace: t.Setup.Namespace, Pod: pod, Name: mainContainer})
	if err != nil {
		return "", err
	}
	if len(containers) == 0 || containers[0].State != cri.Running {
		return "", errors.New("it does not run on this machine")
	}
	return containers[0].ID, nil
}

func (p *prober) toPods() (list []attempt) {
	for _, peer := range p.Setup.Pods {
		if peer.Node == p.Node {
			continue
		}
		for _, address := range peer.Addresses {
			list = append(list,
				attempt{Path{Kind: PodToPod, From: p.Node, To: peer.Node}, func(ctx context.Context) error {
					return about(address, p.pod.Knock(ctx, address))
				}},
				attempt{Path{Kind: FullSize, From: p.Node, To: peer.Node}, p.fullSize(address)})
		}
	}
	return list
}

func about(address netip.Addr, err error) error {
	if errors.Is(err, network.ErrNoAnswer) || errors.Is(err, network.ErrRejected) {
		return fmt.Errorf("%s: %w", address, err)
	}
	return err
}

// fullSize sends an echo request as large as the MTU of the pod's route: a larger one would leave in
// fragments, which Cilium drops. Its loss says nothing about the size unless a small one passes.
func (p *prober) fullSize(to netip.Addr) func(context.Context) error {
	const enough = 3 // tries in which only TCP passes
	filtered := 0
	return func(ctx context.Context) error {
		route, err := p.pod.Route(to)
		if err != nil {
			return err
		}
		var small, tcp error
		var controls sync.WaitGroup
		controls.Go(func() { small = p.pod.Ping(ctx, to, 0) })
		controls.Go(func() { tcp = p.pod.Knock(ctx, to) })
		err = p.pod.Ping(ctx, to, route.PacketSize())
		controls.Wait()
		switch {
		case err == nil:
			return nil
		case small == nil:
			return fmt.Errorf("small packets reach %s, but not those of %d bytes, the pod's MTU", to, route.PacketSize())
		case tcp == nil:
			if filtered++; filtered == enough {
				return &notTried{Unchecked, errFiltered.Error()}
			}
		}
		return errFiltered
	}
}

var errFiltered = errors.New("no ping passes between the pods, whatever its size")

func (p *prober) toServices() (list []attempt) {
	s := &p.Setup
	if s.Service.IsValid() {
		list = append(list, p.reach(Path{Kind: Service}, p.pod, s.Service.String()))
	}
	if s.APIService.IsValid() {
		list = append(list, p.reach(Path{Kind: PodToAPI}, p.pod, s.APIService.String()))
	}
	// Through the Service, one server that works would hide the others.
	for _, server := range s.APIServers {
		for _, address := range server.Addresses {
			list = append(list, p.reach(Path{Kind: PodToAPI, To: server.Node}, p.pod, netip.AddrPortFrom(address, server.Port).String()))
		}
	}
	return append(list, attempt{Path{Kind: DNS, From: p.Node}, p.resolve})
}

// reach asks the API server behind an address. One that is busy has still been reached.
func (p *prober) reach(path Path, from Network, address string) attempt {
	path.From = p.Node
	name, _, _ := net.SplitHostPort(address)
	return attempt{path, func(ctx context.Context) error {
		_, err := apiprobe.Reach(ctx, from.Dial, address, name)
		if failed, is := errors.AsType[*apiprobe.Error](err); is && failed.Stage != apiprobe.Dialling {
			return fmt.Errorf("%s accepts the connection, but no API server answers: %w", address, failed.Err)
		} else if is {
			return failed.Err
		}
		return err
	}}
}

// resolve asks the pod's own name server, over UDP and TCP. Only one that follows the API knows the
// new Service.
func (p *prober) resolve(ctx context.Context) error {
	if p.Setup.NoDNS != "" {
		return &notTried{Unchecked, p.Setup.NoDNS}
	}
	i := slices.IndexFunc(p.resolver.Search, func(domain string) bool { return strings.HasPrefix(domain, "svc.") })
	if i < 0 || len(p.resolver.Servers) == 0 {
		return errors.New("the kubelet gives pods no cluster DNS: see clusterDNS and clusterDomain in its configuration")
	}
	name, want := "kubernetes.default.", p.Setup.APIService.Addr()
	if p.Setup.Service.IsValid() {
		name, want = p.Setup.ID+"."+p.Setup.Namespace+".", p.Setup.Service.Addr()
	}
	name += strings.TrimSuffix(p.resolver.Search[i], ".") + "."
	server := netip.AddrPortFrom(p.resolver.Servers[0], dnsPort).String()
	for _, protocol := range []string{"udp", "tcp"} {
		r := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return p.pod.Dial(ctx, protocol, server)
		}}
		version := "ip6"
		if want.Is4() {
			version = "ip4"
		}
		found, err := r.LookupNetIP(ctx, version, name)
		if failed, is := errors.AsType[*net.DNSError](err); is { // its text names the machine's server
			err = errors.New(failed.Err[strings.LastIndex(failed.Err, ":")+1:])
		}
		if err == nil && !slices.ContainsFunc(found, func(a netip.Addr) bool { return a.Unmap() == want }) {
			err = fmt.Errorf("the answer is %s, not %s", found, want)
		}
		if err != nil {
			return fmt.Errorf("the name server %s/%s does not resolve %s: %w", server, protocol, name, err)
		}
	}
	return nil
}

// rejectedFromHost returns the pods that a packet filter keeps from this machine's API server. The
// server itself cannot tell that from a pod's own refusal.
func (p *prober) rejectedFromHost(ctx context.Context) []Path {
	if !slices.ContainsFunc(p.Setup.APIServers, func(s Target) bool { return s.Node == p.Node }) {
		return nil
	}
	var attempts []attempt
	for _, pod := range p.Setup.Pods {
		for _, address := range pod.Addresses {
			attempts = append(attempts, attempt{Path{Kind: APIToPod, From: p.Node, To: pod.Node}, func(ctx context.Context) error {
				if err := p.Network.Knock(ctx, address); errors.Is(err, network.ErrRejected) {
					return about(address, err)
				}
				return nil
			}})
		}
	}
	return slices.DeleteFunc(tryAll(ctx, 0, attempts), func(p Path) bool { return p.State != Broken })
}
