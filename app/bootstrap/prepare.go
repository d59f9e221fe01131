package bootstrap

import (
	"context"
	"net/netip"
	"runtime"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/download"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/unfinished"
	"github.com/hactl/hactl/phases/datastore"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// Sources say where the software of a machine comes from. The zero value means the projects'
// own servers.
type Sources struct {
	// Mirror is a URL or an absolute directory with the release files.
	Mirror string
	// RegistryMirror is the URL of a registry that has the images.
	RegistryMirror string
	// Checksums is the output of sha256sum for all release files; "" means the published sums.
	Checksums string
	// OpenFirewall also opens the ports of the machine's role in firewalld or ufw.
	OpenFirewall bool
	// Ports are further ones for OpenFirewall, such as "4789/udp", separated by commas.
	Ports string
	// Routes are the machines for which OpenFirewall lets traffic to pods pass; see vxlanguard.Routes.
	Routes string
	// Software has other versions than the defaults: NAME=VERSION, separated by commas.
	Software string
}

// labelLimit is the largest size of the file that has the version behind a label.
const labelLimit = 64

// preparation is the preparation of this machine within a run. A nil one does nothing.
type preparation struct {
	machine *app.Machine
	task    prepare.Task
}

// newPreparation returns nil without sources. With a mirror, the machine looks up version
// labels there from now on.
func newPreparation(m *app.Machine, from *Sources, environ []string) (*preparation, error) {
	if from == nil {
		return nil, nil
	}
	source, err := download.New(from.Mirror, m.Host, m.Downloads)
	if err != nil {
		return nil, err
	}
	versions, err := nodeinfo.ParseVersions(strings.FieldsFunc(from.Software, func(r rune) bool { return r == ',' }))
	if err != nil || len(versions.OfHosts()) < len(versions) {
		return nil, faults.CodeUsage.Fault("--software takes versions of containerd, runc and cni-plugins", err,
			"for example: --software containerd=v2.3.9,runc=v1.5.4")
	}
	if err := from.checkPorts(); err != nil {
		return nil, err
	}
	routes, err := parseRoutes(from.Routes)
	if err != nil {
		return nil, err
	}
	if from.Mirror != "" {
		m.Release = labelsOf(source)
	}
	return &preparation{machine: m, task: prepare.Task{
		Host: m.Host, Arch: runtime.GOARCH, Programs: m.Programs, Environ: environ, DryRun: m.Files != nil,
		Versions: versions, Source: source, Checksums: from.Checksums, RegistryMirror: from.RegistryMirror, OpenFirewall: from.OpenFirewall,
		Ports: from.Ports, Routes: routes,
	}}, prepare.CheckRegistryMirror(from.RegistryMirror)
}

func labelsOf(mirror *download.Source) func(context.Context, string) (string, error) {
	return func(ctx context.Context, label string) (string, error) {
		version, err := mirror.Text(ctx, "dl.k8s.io/release/"+label+".txt", labelLimit)
		return strings.TrimSpace(version), err
	}
}

// DefaultVersion returns the version for a new cluster on other machines. Mirror may be "".
func DefaultVersion(ctx context.Context, a *app.App, mirror string, notify func(workflow.Event)) (string, error) {
	ports := a.Ports
	source, err := download.New(mirror, ports.Host, ports.Downloads)
	if err != nil {
		return "", err
	}
	if mirror != "" {
		ports.Release = labelsOf(source)
	}
	ports.Host = nil // this machine's kubelet means nothing to them
	return ports.Version(ctx, release.DefaultLabel(), notify)
}

func (s *Sources) checkPorts() error {
	if s.Ports == "" {
		return nil
	}
	if !s.OpenFirewall {
		return faults.CodeUsage.Fault("--open-port has no effect without --open-firewall", nil, "add --open-firewall, or leave it out")
	}
	for port := range strings.SplitSeq(s.Ports, ",") {
		if _, err := firewall.ParsePort(port); err != nil {
			return faults.CodeUsage.Fault("--open-port is not valid", err, "for example: --open-port 4789/udp,5473/tcp")
		}
	}
	return nil
}

// configure completes the task, once the configuration is complete and the runtime is open.
func (p *preparation) configure(c *config.Init, role prepare.Role) {
	if p == nil {
		return
	}
	subnets := slices.Concat(c.Cluster.Networking.PodSubnets, c.Cluster.Networking.ServiceSubnets)
	p.task.IPv6 = c.Local.Address.Is6() || slices.ContainsFunc(subnets, func(s netip.Prefix) bool { return s.Addr().Is6() })
	p.task.Role = role
	p.task.Cluster = &c.Cluster
	p.task.Runtime = p.machine.Runtime
	p.task.Socket = c.Node.CRISocket
	p.task.Ignore, p.task.APIPort = c.Node.IgnorePreflight, c.Local.Port
	p.task.Address, p.task.Interface = nodeAddress(p.machine, c)
}

// endsDryRun reports whether a dry run stops after the preparation: later phases would have to
// run software that it has not installed.
func (p *preparation) endsDryRun() bool { return p != nil && p.task.Unprepared() }

// runPrepared runs the phases of init or join. The preparation comes after the first one, claim,
// so that a machine that is refused stays as it is.
func runPrepared[S any](ctx context.Context, p *preparation, list []workflow.Phase[S], s *S, node *app.NodeTasks, o workflow.Options) error {
	if p == nil || len(o.Only) > 0 {
		return runMarked(ctx, list, s, node, o)
	}
	if err := workflow.Run(ctx, list[:1], s, o); err != nil {
		return err
	}
	if p.task.BeforePreflight {
		if err := preflight.Require(ctx, node.Preflight.Ignore, node.Preflight.Early...); err != nil {
			return err
		}
	}
	p.task.DownloadsEarly = true
	own := []workflow.Phase[prepare.Task]{prepare.Phase()}
	if err := workflow.Run(ctx, own, &p.task, workflow.Options{Notify: app.Visible(own, o.Notify), Now: o.Now}); err != nil {
		return err
	}
	if p.endsDryRun() {
		o.Notify(p.machine.Warning("this dry run shows only the preparation; to see the other phases, first run: hactl node prepare"))
		return nil
	}
	node.Datastore.Program = nodefiles.Program(ctx, p.machine.Host, datastore.Program, p.machine.Programs)
	return runMarked(ctx, list[1:], s, node, o)
}

// runMarked runs the phases, and marks the node as unfinished until all have succeeded once.
func runMarked[S any](ctx context.Context, list []workflow.Phase[S], s *S, node *app.NodeTasks, o workflow.Options) error {
	if len(o.Only) > 0 || node.Preflight.DryRun {
		return workflow.Run(ctx, list, s, o)
	}
	role := nodeinfo.ControlPlane
	if node.Preflight.Worker {
		role = nodeinfo.Worker
	}
	if err := workflow.Run(ctx, unfinished.Mark(list, node.Journal.Files, role), s, o); err != nil {
		return err
	}
	return unfinished.Clear(ctx, node.Journal.Files)
}

// precede makes the preparation refuse a machine that the run's preflight would refuse afterwards.
func (p *preparation) precede(o workflow.Options) {
	if p != nil {
		p.task.BeforePreflight = len(o.Only) == 0 && !slices.Contains(o.Skip, "preflight")
	}
}
