package lb

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/lb/lbcheck"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
)

// CheckInput is what Check needs from its caller.
type CheckInput struct {
	// Address is host or host:port; without a port it is 6443.
	Address string
	// CAFile holds the cluster's CA; "" means that of this node, or of the
	// kubeconfig. CAHashes pin it instead: "sha256:…".
	CAFile   string
	CAHashes []string
	// Kubeconfig leads to the cluster; "" means this node's admin.conf, if
	// it has one.
	Kubeconfig string
	// Servers and Balancers are those that are known, as in Input.
	Servers, Balancers []string
	// Failover is how long to measure; zero means not at all.
	Failover time.Duration
}

// Check asks an address as clients of the API do, and reports what is wrong
// with what is behind it. It changes nothing. What it finds is in the report;
// errors are of the input.
func Check(ctx context.Context, a *app.App, in CheckInput, notify func(workflow.Event)) (*lbcheck.Report, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	i, err := Inspection(ctx, m, in, func(kind workflow.Kind, text string) {
		notify(workflow.Event{Phase: "check", Kind: kind, At: a.Now(), Reason: text})
	})
	if err != nil {
		return nil, err
	}
	r, err := lbcheck.Inspect(ctx, *i)
	if err != nil {
		return nil, err
	}
	hasAnswered := slices.ContainsFunc(r.Backends, func(b lbcheck.Backend) bool { return b.Connections > 0 })
	if hasAnswered && len(r.NotTried) == 0 && !servesHere(ctx, m, r.Addresses) {
		r.NotTried = []string{"idle timeouts at " + r.Address + ", which is not known to be this host's balancer; to read them, run this there"}
	}
	return r, nil
}

// servesHere reports whether one of the addresses is this host's own, or its virtual one.
func servesHere(ctx context.Context, m *app.Machine, addresses []string) bool {
	own, _ := m.Addresses() // without them, less counts as tried
	return slices.ContainsFunc(addresses, func(text string) bool {
		address, _ := netip.ParseAddr(text)
		isOwn := slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Addr() == address })
		return isOwn || address.IsLoopback() || loadbalancer.HoldsVirtual(ctx, m.Host, text)
	})
}

// Inspection collects what is known of the cluster and of the balancer.
func Inspection(ctx context.Context, m *app.Machine, in CheckInput, tell func(workflow.Kind, string)) (*lbcheck.Inspection, error) {
	address, err := config.ParseHostPort(in.Address)
	if err != nil {
		return nil, faults.CodeUsage.Fault(err.Error(), nil, "write the address as lb.example.com:6443")
	}
	if address.Port == 0 {
		address.Port = config.DefaultBindPort
	}
	i := &lbcheck.Inspection{
		Address: address, Failover: in.Failover, Files: m.Host, Dial: m.DialTCP, Resolve: m.Resolve, Now: m.Now,
		CAHashes: in.CAHashes, Virtual: loadbalancer.HoldsVirtual(ctx, m.Host, address.Host),
		Report: func(text string) { tell(workflow.Progress, text) },
	}
	balancers, err := loadbalancer.Addresses(in.Balancers)
	if err != nil {
		return nil, err
	}
	for _, b := range balancers {
		i.Balancers = append(i.Balancers, netip.AddrPortFrom(b, address.Port))
	}
	kubeconfig := cmp.Or(in.Kubeconfig, nodefiles.Conf("admin.conf"))
	if len(i.CAHashes) == 0 {
		if i.CAs, err = lbcheck.Authorities(ctx, m.Host, in.CAFile, kubeconfig); err != nil {
			return nil, err
		}
	}
	var api kube.API
	if in.Kubeconfig != "" || nodefiles.Any(ctx, m.Host, kubeconfig) {
		api = m.DialAPI(m.Host, "", []string{kubeconfig})
	}
	i.Servers, err = loadbalancer.Find(ctx, m.Host, in.Servers, api, func(text string) { tell(workflow.Warning, text) })
	return i, err
}
