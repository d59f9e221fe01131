// Package app has what all use cases share: the ports, the machine that a run
// works on, with its lock and its dry run, and Explain for errors. The use cases
// are functions of the packages in this directory, one package for each group of
// commands: a list of phases over the ports. Nothing here prints; events and typed
// results go to the caller.
package app

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/peer"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/etcd/datadir"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/machine/listeners"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/discovery"
	"github.com/hactl/hactl/phases/datastore/migration"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// Ports are all the ways out of the process. An App holds them whole, so that
// tests can put memory in their place.
type Ports struct {
	Host host.Host
	// Storage says how Host reaches buckets, see WithS3.
	Storage S3
	// DialAPI returns the API that the first existing kubeconfig leads to;
	// server, if not empty, takes the place of the one in the file.
	DialAPI func(files host.Files, server string, kubeconfigs []string) kube.API
	// Discovery finds the cluster that a node is to join, and Dial returns
	// the API that it leads to.
	Discovery func(context.Context, *discovery.Task) (*discovery.Found, error)
	Dial      func(load func(context.Context) (*rest.Config, error)) kube.API
	// DialRuntime returns the container runtime behind the socket, and what
	// closes it.
	DialRuntime func(socket string) (cri.Runtime, func())
	// DialEtcd returns the etcd cluster behind the client URLs, with the
	// certificates in certDir, and what closes it.
	DialEtcd func(ctx context.Context, files host.Files, certDir string, endpoints []string) (etcd.Cluster, func() error, error)
	// DialExternalEtcd is DialEtcd for an etcd that others run, with the
	// files of the configuration.
	DialExternalEtcd func(ctx context.Context, files host.Files, x *config.ExternalEtcd) (etcd.Cluster, func() error, error)
	// DialStore opens the same etcd as its user sees it.
	DialStore func(ctx context.Context, files host.Files, x *config.ExternalEtcd) (etcd.Store, func() error, error)
	// DialSource opens an etcd cluster to copy its database.
	DialSource func(ctx context.Context, files host.Files, c etcd.Credentials, endpoints []string) (snapshot.Source, func() error, error)
	// DialDatastore opens any datastore of Kubernetes.
	DialDatastore func(ctx context.Context, files host.Files, c etcd.Credentials, endpoints []string) (migration.Store, func() error, error)
	// EtcdPresence asks the member behind a peer URL for the voting members and
	// those that answer, without a quorum.
	EtcdPresence func(ctx context.Context, files host.Files, certDir, peerURL string) (voters, present []etcd.Member, err error)
	// EtcdLogEnd returns the last entry in the log of a member that has no leader.
	EtcdLogEnd func(ctx context.Context, files host.Files, certDir string, cluster uint64, m etcd.Member, lost []etcd.Member) (peer.Position, error)
	// UpdateEtcdMember gives the member with the ID of m the peer URLs of m.
	UpdateEtcdMember func(ctx context.Context, files host.Files, certDir string, endpoints []string, m etcd.Member) error
	// LockEtcd waits for a lock in etcd itself. The context ends if the lock is lost. It may be nil.
	LockEtcd func(ctx context.Context, files host.Files, certDir string, endpoints []string) (held context.Context, release func(), err error)
	// Healthy asks a health URL of this node.
	Healthy func(ctx context.Context, url string) error
	// Metrics returns those of a controller manager or scheduler of this node. It may be nil.
	Metrics func(ctx context.Context, files host.Files, address string) ([]byte, error)
	// AskServer asks any API server, whose certificate must be signed by the CA.
	AskServer func(ctx context.Context, url string, via netip.Addr, ca []byte) (health.Answer, error)

	// Downloads carries the requests for release files; nil is the network.
	Downloads http.RoundTripper

	// DialTCP opens a connection to any host, and Resolve finds the
	// addresses of a name.
	DialTCP apiprobe.Dial
	Resolve func(ctx context.Context, name string) ([]netip.Addr, error)
	// Listen tries whether an address is free, and Serve listens there.
	Listen     func(address string) error
	Serve      func(address string) (net.Listener, error)
	Interfaces func() ([]loadbalancer.Interface, error)
	Executable func() (string, error) // the hactl that units run

	// EtcdSync asks the member behind a client URL how fast its disk is.
	EtcdSync func(ctx context.Context, files host.Files, c etcd.Credentials, clientURL string) (time.Duration, error)
	// Sync measures the disk of this machine's etcd, see disk.Latency; Reach tries
	// a TCP address from there, and nil asks the network; Programs are the
	// directories where programs are looked for.
	Sync     func(ctx context.Context, dir string) (time.Duration, error)
	Reach    func(ctx context.Context, address string) error
	Programs []string

	Hostname  func() (string, error)
	Address   func() (netip.Addr, error)     // of the interface with the default route
	Addresses func() ([]netip.Prefix, error) // all that the machine has
	Release   func(ctx context.Context, label string) (version string, err error)
	Now       func() time.Time
	// Lock keeps all other processes of hactl from changing the machine, and
	// shows them the holder. It never waits.
	Lock func(ctx context.Context, holder string) (release func() error, err error)
	// AddressIPv6 is like Address for IPv6. It may be nil, or return zero.
	AddressIPv6 func() netip.Addr
	// Program is the name of the program in the join commands, hactl or kubeadm;
	// "" is hactl.
	Program string
	// DataDirs reads and makes etcd's data; nil means this machine's directories.
	DataDirs datadir.Port
	// Checks changes how preflight inspects a machine that is not the real
	// one.
	Checks func(*preflight.Task)
}

// App is what use cases run on: this machine and its network.
type App struct{ Ports }

// S3 says how to reach an S3-compatible storage.
type S3 = s3.Config

// WithS3 returns the same with a storage: use cases also take s3://BUCKET/NAME as the path
// of a snapshot, and s3://BUCKET/PREFIX as that of a directory of snapshots.
func (a *App) WithS3(c S3) *App {
	with := *a
	with.Host, with.Storage = s3.Over(a.Host, c), c
	return &with
}

// LockPath is the file that a run of hactl locks while it changes this node.
const LockPath = host.LockPath

// SettingPrefix begins the names of the environment variables that set flags.
const SettingPrefix = host.SettingPrefix

// New returns an App for this machine and its network. Use cases lock the file
// lock, LockPath in the program. The caller calls the returned function
// at the end.
func New(lock string) (*App, func()) {
	local := host.NewLocal("")
	return &App{Ports{
		Host: local,
		DialAPI: func(files host.Files, server string, kubeconfigs []string) kube.API {
			load := kube.FromKubeconfig(files, server, kubeconfigs...)
			if _, dry := files.(*host.Overlay); dry {
				load = kube.WithoutPrograms(load)
			}
			return kube.NewClient(load)
		},
		Discovery: discovery.Find,
		Dial:      func(load func(context.Context) (*rest.Config, error)) kube.API { return kube.NewClient(load) },
		DialRuntime: func(socket string) (cri.Runtime, func()) {
			client := cri.Dial(socket)
			return client, client.Close
		},
		DialEtcd: func(ctx context.Context, files host.Files, certDir string, endpoints []string) (etcd.Cluster, func() error, error) {
			c, err := etcd.Open(ctx, files.ReadFile, StackedCredentials(certDir), endpoints)
			if err != nil {
				return nil, nil, err
			}
			return c, c.Close, nil
		},
		DialExternalEtcd: func(ctx context.Context, files host.Files, x *config.ExternalEtcd) (etcd.Cluster, func() error, error) {
			c, err := etcd.Open(ctx, files.ReadFile, Credentials(x), slices.Concat(x.Endpoints, x.HTTPEndpoints))
			if err != nil {
				return nil, nil, err
			}
			return c, c.Close, nil
		},
		DialStore: func(ctx context.Context, files host.Files, x *config.ExternalEtcd) (etcd.Store, func() error, error) {
			c, err := etcd.Open(ctx, files.ReadFile, Credentials(x), x.Endpoints)
			if err != nil {
				return nil, nil, err
			}
			return c, c.Close, nil
		},
		DialSource: func(ctx context.Context, files host.Files, c etcd.Credentials, endpoints []string) (snapshot.Source, func() error, error) {
			source, err := etcd.Open(ctx, files.ReadFile, c, endpoints)
			if err != nil {
				return nil, nil, err
			}
			return source, source.Close, nil
		},
		DialDatastore: func(ctx context.Context, files host.Files, c etcd.Credentials, endpoints []string) (migration.Store, func() error, error) {
			client, err := etcd.Open(ctx, files.ReadFile, c, endpoints)
			if err != nil {
				return migration.Store{}, nil, err
			}
			return migration.Store{Client: client}, client.Close, nil
		},
		EtcdPresence: func(ctx context.Context, files host.Files, certDir, peerURL string) (voters, present []etcd.Member, err error) {
			return peer.Presence(ctx, files.ReadFile, StackedCredentials(certDir), peerURL)
		},
		EtcdLogEnd: func(ctx context.Context, files host.Files, certDir string, cluster uint64, m etcd.Member, lost []etcd.Member) (peer.Position, error) {
			return peer.LogEnd(ctx, files.ReadFile, StackedCredentials(certDir), cluster, m, lost)
		},
		EtcdSync: func(ctx context.Context, files host.Files, c etcd.Credentials, clientURL string) (time.Duration, error) {
			return peer.SyncLatency(ctx, files.ReadFile, c, clientURL)
		},
		AskServer: health.Ask,
		Metrics:   componentMetrics,
		Healthy:   healthy,
		DialTCP:   (&net.Dialer{}).DialContext,
		Resolve: func(ctx context.Context, name string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", name)
		},
		Listen:     listeners.Try,
		Serve:      func(address string) (net.Listener, error) { return net.Listen("tcp", address) },
		Interfaces: loadbalancer.HostInterfaces,
		Executable: func() (string, error) { return units.Program, nil },
		Sync:       disk.Latency,
		Programs:   append(filepath.SplitList(os.Getenv("PATH")), kubeletunit.ProgramDirs()...),
		Hostname:   os.Hostname,
		Address:    defaultAddress,
		Addresses:  preflight.Addresses,
		Release:    fetchRelease,
		Now:        time.Now,
		Lock: func(ctx context.Context, holder string) (func() error, error) {
			return lockInTurn(ctx, local, lock, holder)
		},
		Checks: func(*preflight.Task) {},

		AddressIPv6: defaultIPv6,

		UpdateEtcdMember: updateEtcdMember,
		LockEtcd:         lockEtcd,
	}}, local.Close
}

// StackedCredentials are those of an etcd whose certificates are in certDir.
func StackedCredentials(certDir string) etcd.Credentials {
	in := func(name string) string { return path.Join(certDir, "etcd", name) }
	return etcd.Credentials{CA: in("ca.crt"), Cert: in("healthcheck-client.crt"), Key: in("healthcheck-client.key")}
}

func Credentials(x *config.ExternalEtcd) etcd.Credentials {
	return etcd.Credentials{CA: x.CAFile, Cert: x.CertFile, Key: x.KeyFile}
}

// defaultAddress is the address of the interface with the default route.
func defaultAddress() (netip.Addr, error) {
	ip, err := utilnet.ResolveBindAddress(nil)
	if err == nil {
		if a, ok := netip.AddrFromSlice(ip); ok && !a.IsLoopback() {
			return a.Unmap(), nil
		}
	}
	return netip.Addr{}, faults.CodeUsage.Fault("this machine has no default route to take its address from", err,
		"name the address that the other nodes reach this one by: --apiserver-advertise-address")
}

const versionLimit = 3 * time.Second

// Version looks up the version behind a label such as "stable-1". If this hactl cannot install
// it, it returns the newest patch release of the newest minor version that it knows; without an
// answer, the newest patch release that it knows of. Both come with a warning, and only if the label allows
// it; otherwise a fault: a label with a minor version never results in another minor version.
func (p Ports) Version(ctx context.Context, label string, notify func(workflow.Event)) (string, error) {
	return p.VersionFrom(ctx, label, "", notify)
}

// VersionFrom is Version for a cluster that runs a version. It returns none below that, unless the
// label names an earlier minor version.
func (p Ports) VersionFrom(ctx context.Context, label, running string, notify func(workflow.Event)) (string, error) {
	version, reason, err := p.lookUp(ctx, label)
	_, line, numbered := strings.Cut(label, "-")
	allows := func(v string) bool { return !numbered || strings.HasPrefix(v, "v"+line+".") }
	if usual := release.Default(); reason != "" {
		if !allows(usual.Version) {
			return "", faults.CodeUsage.Fault(reason, err,
				"set the version itself: kubernetesVersion (--kubernetes-version); this hactl installs "+release.Range())
		}
		version = p.offlineVersion(ctx)
		if label == release.DefaultLabel() && !errors.Is(err, context.DeadlineExceeded) { // mirrors for earlier releases have only that label
			if newest, failure, _ := p.lookUp(ctx, config.DefaultVersion); failure == "" && allows(newest) {
				version, reason = newest, ""
			}
		}
		for _, minor := range slices.Compact([]string{release.Newest().Minor(), usual.Minor()}) {
			if own := "stable-" + minor; label != own && allows("v"+minor+".") && !errors.Is(err, context.DeadlineExceeded) {
				var patch, failure string
				if patch, failure, err = p.lookUp(ctx, own); failure == "" {
					version = patch
					break
				}
			}
		}
	}
	if allows(running) && release.Older(version, running) {
		reason, version = cmp.Or(reason, label+" is "+version+", which is older than the cluster"), running
	}
	if reason != "" {
		notify(p.Warning(reason + ": using " + version + "; name one with --kubernetes-version"))
	}
	return version, nil
}

// offlineVersion returns the newest patch release of the default that hactl knows of. A machine with a kubelet of that
// minor version gets the kubelet's instead, because without a network it has no images of another.
func (p Ports) offlineVersion(ctx context.Context) string {
	usual := release.Default()
	if p.Host != nil {
		if own, err := kubeletunit.Version(ctx, p.Host); err == nil && config.Minor(own) == usual.Minor() && config.Installable(own) == nil {
			return own
		}
	}
	return usual.NewestPatch()
}

// lookUp returns the version behind a label, or the reason why it has none that this hactl installs.
func (p Ports) lookUp(ctx context.Context, label string) (version, reason string, err error) {
	ctx, cancel := context.WithTimeout(ctx, versionLimit)
	defer cancel()
	if version, err = p.Release(ctx, label); err != nil {
		return "", label + " could not be looked up", err
	}
	_, line, numbered := strings.Cut(label, "-")
	if err = config.Installable(version); err == nil && (!numbered || strings.HasPrefix(version, "v"+line+".")) {
		return version, "", nil
	}
	return "", fmt.Sprintf("%s is %.40q, which this hactl does not know", label, version), err
}

// Warning is one about the configuration.
func (p Ports) Warning(reason string) workflow.Event {
	return workflow.Event{Phase: "config", Kind: workflow.Warning, At: p.Now(), Reason: reason}
}

// fetchRelease asks for the version behind a label.
func fetchRelease(ctx context.Context, label string) (string, error) {
	url := "https://dl.k8s.io/release/" + label + ".txt"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 64))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", url, resp.Status)
	}
	return strings.TrimSpace(string(body)), err
}

// healthClient does not check certificates: the components serve their
// health with ones that they make themselves, and nothing secret is sent.
func healthClient() *http.Client {
	return &http.Client{
		Timeout: wait.Prompt,
		Transport: &http.Transport{
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
			DialContext:     (&net.Dialer{Timeout: wait.Connect}).DialContext,
		},
	}
}

// healthy asks a health URL of this node.
func healthy(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	maps.Copy(req.Header, staticpods.Headers(ctx))
	req.Host = req.Header.Get("Host") // as the kubelet does; "" is that of the URL
	client := healthClient()
	defer client.CloseIdleConnections()
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return staticpods.StatusError(resp.StatusCode)
	}
	return nil
}

// WriteFile writes a file of the user's, whole or not at all, with mode
// 0600: configuration may hold tokens.
func (a *App) WriteFile(ctx context.Context, name string, data []byte) error {
	absolute, err := filepath.Abs(name)
	if err != nil {
		return err
	}
	local := host.NewLocal("")
	defer local.Close()
	return local.WriteFile(ctx, absolute, data, 0o600)
}
