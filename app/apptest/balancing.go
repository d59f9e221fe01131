package apptest

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
)

// BalancedMachine is what a control plane that balances for itself has beside
// the rest: HAProxy, Keepalived, and an interface in the nodes' network.
type BalancedMachine struct {
	*World
	addr string
	// Missing is a program that is not installed.
	Missing string
}

// Virtual is the endpoint of the clusters in these tests.
const Virtual = "10.0.0.100:8443"

// NewBalanced gives a machine its programs.
func NewBalanced(w *World, addr string) *BalancedMachine {
	b := &BalancedMachine{World: w, addr: addr}
	for _, name := range []string{"haproxy", "keepalived", "killall", "curl"} {
		w.Host.Handle(name, func([]string) ([]byte, error) { return nil, nil })
	}
	w.Host.Handle("systemctl", func(argv []string) ([]byte, error) {
		if argv[1] == "disable" {
			status, err := w.Host.Services().Status(w.T.Context(), argv[2])
			status.Enabled = false
			w.Host.SetService(argv[2], status)
			return nil, err
		}
		return nil, nil
	})
	for _, unit := range []string{"haproxy.service", "keepalived.service", "hactl-lb-sync.service"} {
		w.Host.SetService(unit, host.ServiceStatus{})
		w.Host.HandleService(unit, func(host.ServiceAction) error { return w.Change() })
	}
	return b
}

// With puts the machine's programs in place of what p has.
func (b *BalancedMachine) With(p app.Ports) app.Ports {
	p.Host = runs{p.Host, b}
	p.Listen = func(string) error { return nil }
	p.Interfaces = func() ([]loadbalancer.Interface, error) {
		return []loadbalancer.Interface{{Name: "eth0", Networks: []netip.Prefix{netip.MustParsePrefix(b.addr + "/24")}}}, nil
	}
	p.DialTCP = b.dialTCP
	p.Resolve = func(_ context.Context, name string) ([]netip.Addr, error) {
		if name == "api.example.com" {
			return []netip.Addr{netip.MustParseAddr("10.0.0.100")}, nil
		}
		return []netip.Addr{netip.MustParseAddr("10.0.0.5")}, nil
	}
	return p
}

// runs is the machine's host with the programs of a load balancer.
type runs struct {
	host.Host
	b *BalancedMachine
}

func (r runs) Exec(ctx context.Context, argv ...string) ([]byte, error) {
	return r.b.Host.Exec(ctx, argv...)
}

func (r runs) Probe(ctx context.Context, argv ...string) ([]byte, error) {
	if argv[0] == r.b.Missing {
		return r.b.Host.Probe(ctx, "no-such-program")
	}
	return r.b.Host.Probe(ctx, argv...)
}

// Active says whether a unit runs.
func (b *BalancedMachine) Active(unit string) bool {
	status, err := b.Host.Services().Status(b.T.Context(), unit)
	return err == nil && status.Active
}

// dialTCP is the network of the machine.
func (b *BalancedMachine) dialTCP(_ context.Context, _, address string) (net.Conn, error) {
	up := b.Up.Load()
	switch {
	case strings.HasSuffix(address, ":6443") && up:
		return b.Serve(), nil
	case address == "127.0.0.1:8443" && !b.Active("haproxy.service"),
		address == Virtual && !b.Active("keepalived.service"), !strings.HasSuffix(address, ":8443"):
		return nil, RefusedDial()
	case up:
		return b.Serve(), nil
	}
	return nil, errors.New("closed by HAProxy: no server")
}

// BalancedInput is that of a cluster without a load balancer of others.
func BalancedInput() bootstrap.InitInput {
	in := Input()
	c := &in.Config.Cluster
	c.ControlPlaneEndpoint = config.HostPort{Host: "10.0.0.100", Port: 8443}
	c.LoadBalancer = &config.LoadBalancer{VirtualIP: netip.MustParseAddr("10.0.0.100"), Bits: 24}
	return in
}

// Init runs Init on the machine.
func (b *BalancedMachine) Init(in bootstrap.InitInput) (*bootstrap.InitResult, *Log, error) {
	l := &Log{}
	r, err := bootstrap.Init(b.T.Context(), &app.App{Ports: b.With(b.Ports())}, in, func(string) {}, func(e workflow.Event) { l.Events = append(l.Events, e) })
	return r, l, err
}

func (b *BalancedMachine) MustInit(in bootstrap.InitInput) *Log {
	b.T.Helper()
	_, l, err := b.Init(in)
	if err != nil {
		b.T.Fatal(app.Explain(err))
	}
	return l
}

// Text is a file, "" if there is none.
func (b *BalancedMachine) Text(t *testing.T, path string) string {
	t.Helper()
	data, err := b.Host.ReadFile(t.Context(), path)
	if err != nil {
		return ""
	}
	return string(data)
}

const FollowerConf = "/var/lib/hactl/lb/sync.conf"

const (
	HaproxyFile    = "/etc/haproxy/haproxy.cfg"
	KeepalivedFile = "/etc/keepalived/keepalived.conf"
	SyncFile       = "/etc/systemd/system/hactl-lb-sync.service"
)

// SetServers makes a cluster name API servers at these addresses.
func SetServers(t *testing.T, api *kubetest.Memory, addresses ...string) {
	t.Helper()
	port := int32(6443)
	s := &discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "kubernetes"}, Ports: []discoveryv1.EndpointPort{{Port: &port}}}
	for _, a := range addresses {
		s.Endpoints = append(s.Endpoints, discoveryv1.Endpoint{Addresses: []string{a}})
	}
	if err := api.Set(s); err != nil {
		t.Fatal(err)
	}
}
