// Package preflight looks at a machine before anything on it is changed, and
// says everything that is wrong in one report. It owns the checks that need
// only the machine, its container runtime and name resolution; checks of
// other families come in through Task.Extra. It mends nothing.
//
// Parts of it access the machine directly, without a port.
package preflight

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/listeners"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Task is what the checks need to know. Host and Runtime must be set; where a
// function may be nil, nil means the real machine.
type Task struct {
	Host    host.Host
	Runtime cri.Runtime

	NodeName         string
	AdvertiseAddress netip.Addr
	BindPort         int
	// HasNodeIP says that the kubelet is given its address, so that NodeName need not resolve.
	HasNodeIP bool
	// EndpointHost is the host of the control-plane endpoint, a name or an
	// address; "" if there is none.
	EndpointHost      string
	KubernetesVersion string // "v1.37.1"
	// Newest is the newest Kubernetes that this hactl knows ("v1.37.0"):
	// later minor versions give a warning. "" means do not check.
	Newest string
	// Subnets are those of Pods and Services.
	Subnets []netip.Prefix
	// PodSubnets are those of Pods alone. Flannel says that hactl installs it as their network.
	PodSubnets []netip.Prefix
	Flannel    bool
	// Cluster, if set, adds the checks of the resolver and the runtime's cgroup driver. Joining says
	// that it exists already, and Patched that patches may change the kubelet's configuration.
	Cluster          *config.Cluster
	Joining, Patched bool

	Manifests   string // the directory of the static Pods
	EtcdDataDir string
	// ExternalEtcd says that this node runs no etcd; ClientFiles are then
	// the files that must be there to speak to it.
	ExternalEtcd bool
	ClientFiles  []string

	Images []string
	// fallbacks are by the images that they stand in for.
	fallbacks map[string]Fallback
	// PullPolicy is "IfNotPresent", "Always" or "Never"; "" means the first.
	PullPolicy string
	// PullSerial pulls one image after the other instead of all at the same
	// time.
	PullSerial bool

	// SwapAllowed and CgroupV1Allowed say that the kubelet's configuration
	// has failSwapOn or failCgroupV1 set to false: what would stop the
	// kubelet is then only a warning.
	SwapAllowed, CgroupV1Allowed bool

	// Ignore names the checks whose failures are warnings, or is "all".
	Ignore []string
	// Extra are checks of other families. They run with all others.
	Extra []faults.Check
	// Early are like Extra, but need no software, so that a preparation can require them first.
	Early []faults.Check
	// DryRun only says which images would be pulled.
	DryRun bool
	// AlreadyInitialised says whether an earlier run on this node is being
	// resumed: its files and the components it started are then no
	// failures.
	AlreadyInitialised func(ctx context.Context) (bool, error)

	// Worker says that the node joins without a control plane; Absent are
	// the files that must then not be there yet.
	Worker bool
	Absent []string
	// Peers returns the control planes that the cluster already has. Nil leaves
	// the check out.
	Peers func(ctx context.Context) ([]Peer, error)

	// Resolve looks up a host name.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	// Interfaces returns the addresses of the machine.
	Interfaces func() ([]netip.Prefix, error)
	// Listen takes a TCP address and gives it back, or returns why it cannot
	// have it (errors.Is syscall.EADDRINUSE).
	Listen func(address string) error
	// Dial opens a TCP connection from one of this machine's addresses and
	// closes it.
	Dial func(ctx context.Context, from netip.Addr, address string) error
	// Verify is SystemVerification: what stops and what does not stop the
	// kubelet of that version ("1.37.1", or "" if it does not matter).
	Verify func(ctx context.Context, kubelet string) (warnings, problems []error)
	// Proxy returns the proxy that a request would take, nil for none.
	Proxy func(*http.Request) (*url.URL, error)
	// Now is the clock.
	Now func() time.Time
	// Path are the directories of programs.
	Path []string
}

// InitPhase is the first phase of an init. Its failure is a *Report.
func InitPhase() workflow.Phase[Task] {
	p := phase("check that this machine can become a control-plane node", (*inspection).initChecks, "image-repository", "cri-socket")
	p.Version, p.Reads = true, []string{"the machine", "the container runtime"}
	return p
}

// UpgradePhase is the first phase of an upgrade. Its failure is a *Report.
func UpgradePhase() workflow.Phase[Task] {
	p := phase("check that this node can be upgraded", (*inspection).upgradeChecks, "allow-experimental-upgrades", "allow-release-candidate-upgrades", "force", "yes")
	p.Version, p.Worker, p.Reads = true, true, []string{"the machine", "the container runtime", "versions of API servers and kubelets"}
	return p
}

func phase(title string, checks func(*inspection) []faults.Check, flags ...string) workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "preflight", Title: title, Flags: append(flags, "ignore-preflight-errors"),
		Apply: func(ctx context.Context, t *Task) error { return t.withDefaults().run(ctx, checks) },
	}
}

// withDefaults returns a copy with no function nil.
func (t *Task) withDefaults() *Task {
	if t.fallbacks == nil { // a check may add one, which the copy must see
		t.fallbacks = map[string]Fallback{}
	}
	c := *t
	if c.Resolve == nil {
		c.Resolve = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	if c.Interfaces == nil {
		c.Interfaces = Addresses
	}
	if c.Listen == nil {
		c.Listen = listeners.Try
	}
	if c.Dial == nil {
		c.Dial = dial
	}
	if c.Verify == nil {
		c.Verify = verify
	}
	if c.Proxy == nil {
		c.Proxy = http.ProxyFromEnvironment
	}
	if c.Path == nil {
		c.Path = filepath.SplitList(os.Getenv("PATH"))
	}
	return &c
}

// Addresses returns the addresses of this machine.
func Addresses() ([]netip.Prefix, error) {
	list, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	var found []netip.Prefix
	for _, a := range list {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			found = append(found, netip.PrefixFrom(p.Addr().Unmap(), p.Bits()))
		}
	}
	return found, nil
}

// dial opens a connection from an address of the real machine for a moment.
func dial(ctx context.Context, from netip.Addr, address string) error {
	d := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0))}
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}
