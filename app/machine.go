package app

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/controlplane/drift"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/templates/patch"
)

// Machine is what one run works on: this machine, through its ports.
type Machine struct {
	Ports

	API     kube.API
	Runtime cri.Runtime
	// Record is what an earlier run noted of this node, nil if there is
	// nothing; LoadJournal reads it.
	Record *nodefiles.Record
	// Identity is that of this machine, which init and join load.
	Identity *identity.Key
	// PatchFiles are the files that Patches found, name to content.
	PatchFiles map[string]string
	// Secrets are what the user gave: a dry run does not show them.
	Secrets []config.Secret
	// PasswordFile is a file with such a secret, "" for none.
	PasswordFile string

	// What a dry run would have changed; nil in a real run.
	Files   *host.Overlay
	Objects *kube.Overlay
	members *etcd.Overlay

	Closers []func()
}

// NewMachine returns the machine of a run; the caller closes it.
func NewMachine(p Ports, dryRun bool) *Machine {
	m := &Machine{Ports: p}
	m.Host = drift.Host{Host: p.Host}
	if dryRun {
		m.Files = host.NewOverlay(m.Host)
		m.Host = m.Files
	}
	return m
}

// Begin returns the machine of a run that changes it, and locks it. The caller
// closes it.
func (a *App) Begin(ctx context.Context, dryRun bool, command string) (*Machine, error) {
	m := NewMachine(a.Ports, dryRun)
	if err := m.Acquire(ctx, command); err != nil {
		return nil, err
	}
	return m, nil
}

// OpenRuntime opens the container runtime behind the socket until Close.
func (m *Machine) OpenRuntime(socket string) {
	runtime, closeRuntime := m.DialRuntime(socket)
	m.Runtime = runtime
	m.Closers = append(m.Closers, closeRuntime)
}

// Report lists what a dry run would have changed; nil for a real run.
func (m *Machine) Report() *report.DryRun {
	if m.Files == nil {
		return nil
	}
	for _, c := range m.Files.Changes() {
		if m.PasswordFile != "" && c.Path == m.PasswordFile {
			m.Secrets = append(m.Secrets, config.Secret(strings.TrimSpace(textfile.Line(c.New))))
		}
	}
	return report.New(m.Files, m.Objects, m.members, m.Secrets)
}

// EtcdWith returns the dialer of etcd with the certificates in certDir. A dry run
// dials once, and its changes stay in memory; own is the member that it would
// add on this machine, if any.
func (m *Machine) EtcdWith(certDir string, own etcd.OverlayConfig) membership.Dial {
	return func(ctx context.Context, endpoints []string) (etcd.Cluster, func() error, error) {
		stay := func() error { return nil }
		if m.members != nil {
			return m.members, stay, nil
		}
		cluster, hangUp, err := m.DialEtcd(ctx, m.Host, certDir, endpoints)
		if err != nil || m.Files == nil {
			return cluster, hangUp, err
		}
		m.Closers = append(m.Closers, func() { _ = hangUp() })
		own.Now = m.Now
		m.members = etcd.NewOverlay(cluster, own)
		return m.members, stay, nil
	}
}

// OwnMember is the member that a dry run imagines on this machine, which one
// of the files starts once it is written.
func (m *Machine) OwnMember(name, address string, starts ...string) etcd.OverlayConfig {
	return etcd.OverlayConfig{
		Name: name, PeerURL: etcd.PeerURL(address), ClientURL: etcd.ClientURL(address),
		Started: func(ctx context.Context) bool { return nodefiles.Any(ctx, m.Host, starts...) },
	}
}

func (m *Machine) Close() {
	for _, f := range m.Closers {
		f()
	}
}

// Resolve fills in what a configuration takes from this machine, and
// validates it. Its defaults are set.
func Resolve(c interface {
	Resolve(config.Facts)
	Validate() []config.Problem
}, f config.Facts) error {
	c.Resolve(f)
	if problems := c.Validate(); len(problems) > 0 {
		return &config.InvalidError{Problems: problems}
	}
	return nil
}

// Facts asks the machine for its name and, if they are wanted, for its address
// and its runtime's socket.
func (m *Machine) Facts(ctx context.Context, address, socket bool) (f config.Facts, err error) {
	if f.Hostname, err = m.Hostname(); err != nil {
		return f, fmt.Errorf("ask for the host name: %w", err)
	}
	if address {
		if f.Address, err = m.Address(); err != nil {
			return f, err
		}
	}
	if socket {
		f.CRISocket, err = cri.Detect(ctx, m.Host)
	}
	return f, err
}

// CompleteInit completes a configuration with its defaults, and changes nothing
// else. VersionOf finds the version behind a label.
func (m *Machine) CompleteInit(ctx context.Context, c *config.Init, versionOf func(label string) (string, error)) error {
	c.Default()
	m.CompleteRouterID(ctx, &c.Cluster)
	f, err := m.NodeFacts(ctx, c.Local.Address, c.Node.CRISocket == "")
	if err != nil {
		return err
	}
	if c.Cluster.VersionIsLabel() {
		if f.Version, err = versionOf(c.Cluster.Version); err != nil {
			return err
		}
	}
	return Resolve(c, f)
}

// CompleteOffline is CompleteInit for commands that need of the machine only
// its name and address. Neither the container runtime nor the network is asked;
// a version label stays one.
func (m *Machine) CompleteOffline(ctx context.Context, c *config.Init) error {
	c.Default()
	m.CompleteRouterID(ctx, &c.Cluster)
	f, err := m.NodeFacts(ctx, c.Local.Address, false)
	if err != nil {
		return err
	}
	return Resolve(c, f)
}

// Kubeconfigs of an administrator, the first that exists counts. Until the
// binding of admin.conf's group exists, only super-admin.conf may do anything;
// only the first node has it.
var (
	InitKubeconfigs  = []string{nodefiles.Conf("super-admin.conf"), nodefiles.Conf("admin.conf")}
	AdminKubeconfigs = []string{nodefiles.Conf("admin.conf"), nodefiles.Conf("super-admin.conf")}
)

// Kubeconfigs are the usual files, unless one is given.
func Kubeconfigs(given string, usual []string) []string {
	if given != "" {
		return []string{given}
	}
	return usual
}

// LoadJournal reads what an earlier run noted of this node. A user who may not
// read it continues without it: preflight reports the missing rights.
func (m *Machine) LoadJournal(ctx context.Context) error {
	record, err := nodefiles.ReadJournal(ctx, m.Host)
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	m.Record = record
	return err
}

// Patches reads the user's patches, and notes them in m.
func (m *Machine) Patches(ctx context.Context, dir string, notify func(workflow.Event)) (*patch.Set, error) {
	p, err := claim.ReadPatches(ctx, m.Host, dir, m.Record)
	if err != nil {
		return nil, err
	}
	for _, w := range p.Warnings {
		notify(m.Warning(w))
	}
	m.PatchFiles = p.Files
	return p.Set, nil
}

// NotePatches keeps the patches in dir that phases alone were given.
func (m *Machine) NotePatches(ctx context.Context, only []string, dir string) error {
	if len(only) == 0 || dir == "" {
		return nil
	}
	return claim.NotePatches(ctx, m.Host, m.Record, m.PatchFiles)
}

// Acquire keeps other processes of hactl from changing this machine until
// Close: two runs at once would overwrite each other's files. Command is shown
// to them ("hactl init"); it holds no arguments, which may be secret.
// A dry run changes nothing, so it neither takes the lock nor needs it.
func (m *Machine) Acquire(ctx context.Context, command string) error {
	if m.Files != nil {
		return nil
	}
	release, err := m.Lock(ctx, fmt.Sprintf("process %d: %s", os.Getpid(), command))
	var locked *host.LockedError
	switch {
	case errors.As(err, &locked):
		return busy(locked)
	case errors.Is(err, fs.ErrPermission):
		// A user who may not lock may not change the node either, and files in
		// the user's own directory concern no other run.
		return nil
	case err != nil:
		return fmt.Errorf("lock this machine: %w", err)
	}
	m.Closers = append(m.Closers, func() { _ = release() }) // the end of the process does the same
	return nil
}

func busy(locked *host.LockedError) error {
	holder := locked.Holder
	if holder == "" {
		holder = "another process"
	}
	return faults.CodeUnsafe.Fault("another hactl is changing this node: "+holder, locked,
		"wait until it has ended, then run the same command again",
		"to see it: fuser -v "+locked.Path)
}

// MemberSync asks a member how fast its disk is.
func (m *Machine) MemberSync(ctx context.Context, a health.EtcdAccess, clientURL string) (time.Duration, error) {
	c := StackedCredentials(a.CertDir)
	if a.External != nil {
		c = Credentials(a.External)
	}
	return m.EtcdSync(ctx, m.Host, c, clientURL)
}

// Names are those that this node goes by, the cluster's first. The host name counts only if its files
// have none, because another node may be named so.
func (m *Machine) Names(ctx context.Context) ([]string, error) {
	seen := map[string]bool{}
	names := slices.DeleteFunc(health.Names(ctx, m.Host), func(n string) bool {
		again := seen[n]
		seen[n] = true
		return again || n == ""
	})
	if len(names) > 0 {
		return names, nil
	}
	name, err := m.Hostname()
	return []string{strings.ToLower(strings.TrimSpace(name))}, err
}
