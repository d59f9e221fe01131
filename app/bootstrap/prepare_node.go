package bootstrap

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// PrepareInput is what PrepareNode needs from its caller.
type PrepareInput struct {
	Sources
	// Config has no defaults set yet.
	Config *config.Init
	// Role is control-plane, worker, etcd or load-balancer.
	Role string
	// PodNetwork is "flannel" if the cluster has it, or will.
	PodNetwork string
	// Policies says that it enforces NetworkPolicies with hactl's controller.
	Policies bool
	// ReplaceKubelet allows replacing a kubelet and kubectl of another version.
	ReplaceKubelet bool
	// Only and Skip are paths as users type them.
	Only, Skip []string
	// Environ is the process's environment; proxy settings go from there to containerd.
	Environ []string
}

// PreparePhases is node prepare, from top to bottom.
func PreparePhases() []workflow.Phase[prepare.Task] { return prepare.Phases() }

// PrepareNode installs what this machine lacks for its role. Title gets the title of the run,
// notify its events.
func PrepareNode(ctx context.Context, a *app.App, in PrepareInput, title func(string), notify func(workflow.Event)) (*Prepared, error) {
	list := PreparePhases()
	o, err := app.Options(list, in.Only, in.Skip, notify, a.Now)
	if err != nil {
		return nil, err
	}
	c := in.Config
	m, err := a.Begin(ctx, c.DryRun, app.Command("hactl node prepare", o.Only))
	if err != nil {
		return nil, err
	}
	defer m.Close()
	if cmp.Or(c.Cluster.Version, config.DefaultVersion) == config.DefaultVersion {
		if in.ReplaceKubelet {
			return nil, faults.CodeUsage.Fault("--replace-kubelet needs a version", nil, "name that of the cluster: --kubernetes-version")
		}
		if installed, err := kubeletunit.Version(ctx, m.Host); err == nil && config.Installable(installed) == nil {
			c.Cluster.Version = installed
		}
	}
	facts, err := m.Facts(ctx, false, c.Node.CRISocket == "")
	if err != nil {
		return nil, err
	}
	c.Node.CRISocket = cmp.Or(c.Node.CRISocket, facts.CRISocket)
	m.OpenRuntime(c.Node.CRISocket)
	task, err := in.task(ctx, m, notify)
	if err != nil {
		return nil, err
	}
	tag := c.Cluster.NewestEtcdTag()
	if weakness, fixedIn := release.Etcd(tag).Advisory(); weakness != "" && in.Role == string(prepare.EtcdHost) {
		const fix = "or later in etcd.local.imageTag, or in software.etcd of the cluster's file"
		notify(m.Warning(fmt.Sprintf("etcd %s %s; name %s %s", tag, weakness, fixedIn, fix)))
	}
	if len(o.Only) == 0 {
		title("preparation of " + facts.Hostname + " (" + in.Role + "), Kubernetes " + c.Cluster.Version)
	}
	task.DownloadsEarly = prepare.RunsBinaries(o)
	if err := workflow.Run(ctx, list, task, o); err != nil {
		return nil, err
	}
	return &Prepared{
		Role: in.Role, KubernetesVersion: c.Cluster.Version,
		Installed: append([]prepare.Software{}, task.Installed...), DryRun: m.Report(),
		partial: len(o.Only)+len(o.Skip) > 0, replaced: in.ReplaceKubelet,
	}, nil
}

// task completes the configuration, and makes the task of it.
func (in PrepareInput) task(ctx context.Context, m *app.Machine, notify func(workflow.Event)) (*prepare.Task, error) {
	if !slices.Contains(prepare.Roles(), prepare.Role(in.Role)) {
		return nil, faults.CodeUsage.Fault(fmt.Sprintf("%q is not a role", in.Role), nil,
			"use --role control-plane, worker, etcd or load-balancer")
	}
	p, err := newPreparation(m, &in.Sources, in.Environ)
	if err != nil {
		return nil, err
	}
	if err := choosePodNetwork(in.PodNetwork, &in.Config.Cluster); err != nil {
		return nil, err
	}
	if err := completeCluster(ctx, m.Ports, in.Config, notify); err != nil {
		return nil, err
	}
	p.configure(in.Config, prepare.Role(in.Role))
	p.task.ReplaceKubelet, p.task.Flannel = in.ReplaceKubelet, in.PodNetwork != ""
	p.task.Policies = in.Policies
	return &p.task, nil
}

// Prepared is the result of PrepareNode.
type Prepared struct {
	Role              string `json:"role"`
	KubernetesVersion string `json:"kubernetesVersion"`
	// Installed is what the run has installed, or a dry run would install.
	Installed []prepare.Software `json:"installed"`
	DryRun    *report.DryRun     `json:"dryRun,omitempty"`

	partial  bool // not all phases ran
	replaced bool // the kubelet may be another one than runs
}

// Text writes the result for people.
func (r *Prepared) Text(w io.Writer) error {
	p := report.To(w)
	if len(r.Installed) > 0 {
		p.Line("")
		p.Table("SOFTWARE\tVERSION\tFROM", func(row func(...string)) {
			for _, s := range r.Installed {
				row(s.Name, cmp.Or(s.Version, "-"), s.From)
			}
		})
	}
	next := "hactl init, or hactl join"
	switch {
	case r.DryRun != nil:
		r.DryRun.Print(p)
		return p.Err
	case r.partial:
		return p.Err
	case r.replaced:
		next = "on a node of a cluster, hactl upgrade node --kubelet --drain"
	case r.Role == string(prepare.Worker):
		next = "hactl join"
	case r.Role == string(prepare.EtcdHost):
		next = "hactl etcd init, or hactl etcd join"
	case r.Role == string(prepare.LoadBalancer):
		next = "hactl lb install"
	}
	p.Line("")
	p.Line("This machine is prepared. Next: %s", next)
	return p.Err
}

// ReleaseFiles is the result of ListReleaseFiles.
type ReleaseFiles struct {
	URLs []string `json:"urls"`
}

// ListReleaseFiles returns the files that a mirror must have to prepare a bare machine. An arch
// of "" is that of this machine.
func ListReleaseFiles(ctx context.Context, a *app.App, in PrepareInput, arch string, notify func(workflow.Event)) (*ReleaseFiles, error) {
	label := cmp.Or(in.Config.Cluster.Version, release.DefaultLabel())
	task, err := in.task(ctx, app.NewMachine(a.Ports, true), notify)
	if err != nil {
		return nil, err
	}
	task.Arch = cmp.Or(arch, task.Arch)
	urls, err := task.URLs()
	if (&config.Cluster{Version: label}).VersionIsLabel() { // the machine will look it up in the mirror
		urls = append(urls, "https://dl.k8s.io/release/"+label+".txt")
	}
	return &ReleaseFiles{URLs: urls}, err
}

// Text writes one URL a line.
func (r *ReleaseFiles) Text(w io.Writer) error {
	p := report.To(w)
	for _, url := range r.URLs {
		p.Line("%s", url)
	}
	return p.Err
}
