package app

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeletkeys"
	"github.com/hactl/hactl/internal/controlplane/flagcheck"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/templates/patch"
)

// componentsCheck is the name of the preflight check of what the components will be
// started with.
const componentsCheck = "Components"

// Judge returns the problems and warnings of what the components of a control plane
// would be started with. The configuration has its defaults. What only a machine
// has, such as its address and patches, is left out.
func (a *App) Judge(ctx context.Context, c *config.Init) flagcheck.Findings {
	known := *c
	placeholder := netip.MustParseAddr("192.0.2.1")
	if s := c.Cluster.Networking.ServiceSubnets; len(s) > 0 && s[0].Addr().Is6() {
		placeholder = netip.MustParseAddr("2001:db8::1")
	}
	known.Resolve(config.Facts{Hostname: "node", Address: placeholder})
	m := NewMachine(a.Ports, true)
	defer m.Close()
	t := NodeTasks{}
	etcd := m.PlaneTasks(&t, &known, nil, nil, false)
	n, err := started(ctx, &known, &t.ControlPlane, &etcd)
	n.Kubelet = &known.Cluster.Kubelet
	found := n.Judge()
	if c.PatchesDir == "" {
		found.Warnings = append(found.Warnings, probeWarnings(n, flagcheck.Machine{})...)
	}
	if err != nil {
		found.Problems = append(found.Problems, config.Problem{What: err.Error()})
	}
	return found
}

// started returns the static pods that the tasks write, patches included. Etcd may be nil.
func started(ctx context.Context, c *config.Init, plane *controlplane.Task, etcd *member.Task) (*flagcheck.Node, error) {
	pods, plain, err := controlplane.Pods(ctx, plane)
	if etcd == nil {
		return &flagcheck.Node{Config: c, Pods: pods, Plain: plain}, err
	}
	finished, own, err2 := member.Pods(etcd)
	if finished != nil {
		pods, plain = append(pods, finished), append(plain, own)
	}
	return &flagcheck.Node{Config: c, Pods: pods, Plain: plain}, errors.Join(err, err2)
}

// judge returns what this node's components will be started with. Etcd is nil on a
// worker, which has no static pods.
func (t *NodeTasks) judge(ctx context.Context, c *config.Init, etcd *member.Task, joining bool) (*flagcheck.Node, error) {
	n := &flagcheck.Node{Config: c}
	var err error
	if etcd != nil {
		n, err = started(ctx, c, &t.ControlPlane, etcd)
	}
	n.Joining = joining
	n.Kubelet = kubeletkeys.Join(&c.Cluster)
	return n, errors.Join(err, patch.ApplyTo(t.Kubelet.Patches, patch.KubeletConfiguration, n.Kubelet))
}

// StartupChecks are the checks of what this node's components will be started with,
// and of the files of the machine that they need.
func (m *Machine) StartupChecks(t *NodeTasks, c *config.Init, etcd *member.Task, joining bool) []faults.Check {
	return append([]faults.Check{
		{Name: componentsCheck, Run: func(ctx context.Context) error {
			n, err := t.judge(ctx, c, etcd, joining)
			if err != nil {
				return faults.CodePreflight.Fault("a component's configuration is not valid", err)
			}
			found := m.findings(ctx, n)
			var errs []error
			for _, p := range found.Warnings {
				errs = append(errs, faults.Warningf("%s", p))
			}
			for _, p := range found.Problems {
				errs = append(errs, faults.CodePreflight.Fault("a component would not start or would lose data", errors.New(strings.TrimSuffix(config.Problem{Path: p.Path, What: p.What}.String(), ".")), p.Fix))
			}
			return errors.Join(errs...)
		}},
		{Name: "FilesOfComponents", Run: func(ctx context.Context) error {
			n, err := t.judge(ctx, c, etcd, joining)
			if err != nil {
				return nil // the other check reports why
			}
			needed := slices.DeleteFunc(n.NeededFiles(), func(file string) bool { return file == t.Encryption.File() })
			return preflight.ComponentFiles(ctx, m.Host, profile.NotProvided(&c.Cluster, needed), joining)
		}},
	}, append(t.signerChecks(c, etcd), m.memoryChecks(t, c, etcd)...)...)
}

// findings judges the components, the file that the controller manager signs with, and the API server's authentication.
func (m *Machine) findings(ctx context.Context, n *flagcheck.Node) flagcheck.Findings {
	found := n.Judge()
	if file := n.SigningFile(); file != "" {
		if data, err := m.Host.ReadFile(ctx, file); err == nil {
			found.Problems = append(found.Problems, flagcheck.SignsWith(file, data)...)
		}
	}
	cluster := &n.Config.Cluster
	if file, runs := n.ServerFile(profile.AuthenticationFile(cluster)); runs && cluster.Hardened() {
		content, _ := m.Host.ReadFile(ctx, file) // another check reports a missing file
		found.Warnings = append(found.Warnings, profile.AnonymousWarnings(cluster, content)...)
	}
	return found
}

// JudgeAlone refuses what a phase that runs alone, without preflight, would write.
func (m *Machine) JudgeAlone(ctx context.Context, t *NodeTasks, c *config.Init, etcd *member.Task, notify func(workflow.Event)) error {
	n, _ := t.judge(ctx, c, etcd, false) // the phase reports the error
	found := m.findings(ctx, n)
	for _, p := range append(found.Warnings, probeWarnings(n, m.probedMachine(ctx))...) {
		notify(m.Warning(p.String()))
	}
	if len(found.Problems) > 0 && !c.Node.Ignores(componentsCheck) {
		for i := range found.Problems {
			found.Problems[i].Fix += ", or accept it with ignorePreflightErrors: [" + componentsCheck + "] in InitConfiguration"
		}
		return &config.InvalidError{Problems: found.Problems}
	}
	return nil
}
