package preflight

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/machine/hostsfile"
	"github.com/hactl/hactl/internal/shell"
)

const (
	// resolveLimit is how long the endpoint's name may take.
	resolveLimit = 3 * time.Second
	// ownNameLimit is shorter, for an own name that does not resolve only
	// gives a warning.
	ownNameLimit = time.Second
)

// advertised reports that the machine lacks the address that others will use.
func (t *Task) advertised(context.Context) error {
	have, err := t.Interfaces()
	if err != nil {
		return fmt.Errorf("list the addresses of this machine: %w", err)
	}
	var usable []string
	for _, p := range have {
		if p.Addr().WithZone("") == t.AdvertiseAddress.WithZone("") {
			return nil
		}
		if p.Addr().IsGlobalUnicast() {
			usable = append(usable, p.Addr().String())
		}
	}
	what := fmt.Sprintf("this machine does not have the address %s", t.AdvertiseAddress)
	if len(usable) == 0 {
		return fault(what, errors.New("it has none that others could use"), "give it one, and see it with: ip address")
	}
	return fault(what, fmt.Errorf("it has %s", strings.Join(usable, ", ")),
		"use one that it has: --apiserver-advertise-address "+usable[0])
}

// endpointResolves reports that the name of the control-plane endpoint does not
// resolve. Whether a server listens there does not matter: the load balancer may
// come later.
func (t *Task) endpointResolves(ctx context.Context) error {
	name := strings.Trim(t.EndpointHost, "[]")
	if _, err := netip.ParseAddr(name); err == nil || name == "" {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, resolveLimit, fmt.Errorf("no name server answered in %s", resolveLimit))
	defer cancel()
	addresses, err := t.Resolve(ctx, name)
	switch {
	case err == nil && len(addresses) > 0:
		return nil
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case err == nil:
		err = errors.New("the name has no address")
	}
	return faults.CodePreflight.Fault(fmt.Sprintf("the name of the control-plane endpoint %s does not resolve", name), err).With(
		faults.Here.Run("add the name to DNS, and see it with", "getent hosts "+name),
		faults.Here.Run("or, on every node", appendLine("ADDRESS "+name, hostsfile.Lasting(ctx, t.Host))),
		faults.Say("or check its spelling: --control-plane-endpoint"))
}

// endpointLasts warns if the name of the endpoint is in /etc/hosts only until the next boot. It is no
// fault, because the DNS may know the name too.
func (t *Task) endpointLasts(ctx context.Context) error {
	address, templates := hostsfile.Fleeting(ctx, t.Host, t.EndpointHost)
	if _, err := netip.ParseAddr(address); err != nil {
		return nil
	}
	return faults.Warningf("cloud-init will remove the endpoint %s from /etc/hosts at the next boot; unless the DNS knows it, "+
		"this node then loses the API: %s", t.EndpointHost, appendLine(address+" "+t.EndpointHost, templates))
}

// appendLine returns the command that adds a line to some files.
func appendLine(line string, files []string) string {
	if len(files) == 1 {
		return shell.Quote("echo", line) + " >> " + shell.Quote(files...)
	}
	return shell.Quote("echo", line) + " | tee -a " + shell.Quote(files...)
}

// hostname reports a name that a Node cannot have.
func (t *Task) hostname(ctx context.Context) error {
	if bad := validation.IsDNS1123Subdomain(t.NodeName); len(bad) > 0 {
		return fault(fmt.Sprintf("%q cannot be the name of a Node", t.NodeName), errors.New(bad[0]),
			"choose another: --node-name, or hostnamectl set-hostname")
	}
	if t.HasNodeIP {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, ownNameLimit)
	defer cancel()
	if addresses, err := t.Resolve(ctx, t.NodeName); err != nil || len(addresses) == 0 {
		return faults.Warningf("the name of this node, %s, does not resolve on it; add it to DNS or /etc/hosts", t.NodeName)
	}
	return nil
}

// firewall warns of a firewall that closes ports by default.
func (t *Task) firewall(ctx context.Context) error {
	what, openings := "the kubelet", []firewall.Opening{firewall.TCP(kubeletPort)}
	switch {
	case t.Worker:
	case t.ExternalEtcd:
		what, openings = "the API server and the kubelet", slices.Insert(openings, 0, firewall.TCP(t.BindPort))
	default:
		what, openings = "the API server, the kubelet and etcd", slices.Insert(openings, 0, firewall.TCP(t.BindPort))
		openings = append(openings, firewall.TCP(etcdClientPort), firewall.TCP(etcdPeerPort))
	}
	if t.Flannel {
		what, openings = "flannel, "+what, append(openings, firewall.Flannel)
	} else {
		what += " (and the ports of your pod network, such as " + string(firewall.Flannel) + " of flannel)"
	}
	openings = append(openings, firewall.Subnets(t.PodSubnets...)...)
	warning := firewall.Check(ctx, t.Host, what, openings...)
	// A joining node does not know its pod network. If all else is open, forwarding to pods may be closed on purpose.
	if warning == nil || t.Flannel && firewall.YieldsToFlannel(ctx, t.Host) {
		return warning
	}
	return firewall.Check(ctx, t.Host, what, append(openings, firewall.Published(t.PodSubnets...)...)...)
}

// proxied warns of a proxy between this machine and its own API server or the
// control-plane endpoint.
func (t *Task) proxied(context.Context) error {
	var errs []error
	own := t.AdvertiseAddress.String()
	if t.AdvertiseAddress.IsValid() { // a worker has no API server
		errs = append(errs, t.throughProxy(own, "the API server at "+own))
	}
	if name := strings.Trim(t.EndpointHost, "[]"); name != "" && name != own {
		errs = append(errs, t.throughProxy(name, "the control-plane endpoint "+name))
	}
	// A wrong setting is the same fault for both.
	return errors.Join(slices.CompactFunc(errs, func(a, b error) bool { return fmt.Sprint(a) == fmt.Sprint(b) })...)
}

// proxiedSubnets warns of a proxy before Pods and Services.
func (t *Task) proxiedSubnets(context.Context) error {
	var errs []error
	for _, p := range t.Subnets {
		errs = append(errs, t.throughProxy(p.Masked().Addr().Next().String(), "the Pods or Services in "+p.String()))
	}
	return errors.Join(errs...)
}

func (t *Task) throughProxy(to, what string) error {
	r, err := http.NewRequest(http.MethodGet, "https://"+net.JoinHostPort(to, "1234"), nil)
	if err != nil {
		return err
	}
	proxy, err := t.Proxy(r)
	if err != nil {
		return fault("the proxy settings are not right", err, "see HTTP_PROXY, HTTPS_PROXY and NO_PROXY: env | grep -i proxy")
	}
	if proxy == nil {
		return nil
	}
	return faults.Warningf("%s would be reached through the proxy %s; add the addresses to NO_PROXY if this is not intended", what, proxy.Host)
}
