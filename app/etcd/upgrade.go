package etcd

import (
	"context"
	"io"
	"net/netip"
	"path"
	"runtime"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/download"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// UpgradeInput is what Upgrade needs from its caller.
type UpgradeInput struct {
	// Version is where all members are to arrive.
	Version string
	// Fallback, if set, is an earlier patch release for a host that cannot get Version.
	Fallback string
	// Mirror and Checksums are as for node prepare; CRISocket is for a static pod, "" means detected.
	Mirror, Checksums, CRISocket string
	NoSnapshot, DryRun           bool
}

// Upgrade takes the member of this etcd host one step towards a version. Title gets the title of the
// run, notify its events.
func Upgrade(ctx context.Context, a *app.App, in UpgradeInput, title func(string), notify func(workflow.Event)) (*UpgradeResult, error) {
	_, tag, err := release.ParseEtcd(in.Version)
	if err != nil {
		return nil, faults.CodeUsage.Fault("hactl does not install this version", err, "name another one")
	}
	fallback, err := in.fallbackTag()
	if err != nil {
		return nil, err
	}
	m, err := a.Begin(ctx, in.DryRun, "hactl etcd upgrade")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	t, err := installedMember(ctx, m)
	if err != nil {
		return nil, err
	}
	source, err := download.New(in.Mirror, m.Host, m.Downloads)
	if err != nil {
		return nil, err
	}
	releases := &prepare.Task{Host: m.Host, Arch: runtime.GOARCH, Programs: m.Programs, Source: source, Checksums: in.Checksums}
	u := &etcdhost.Upgrade{Task: t, Goal: tag, Fallback: fallback, OwnProgram: prepare.EtcdProgram, Stage: releases.StageEtcd}
	if t.Runtime == etcdhost.StaticPod {
		if in.CRISocket == "" {
			if in.CRISocket, err = cri.Detect(ctx, m.Host); err != nil {
				return nil, err
			}
		}
		m.OpenRuntime(in.CRISocket)
		u.Images = m.Runtime
	}
	if !in.NoSnapshot {
		u.Save = func(ctx context.Context, file string) error {
			_, err := saveSnapshot(ctx, m, SnapshotSaveInput{File: file, Plain: true}, func(workflow.Event) {})
			return app.WithoutPhase(err)
		}
	}
	title("upgrade of etcd member " + t.Name)
	if err := workflow.Run(ctx, etcdhost.UpgradePhases(), u, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	r := &UpgradeResult{Member: t.Name, From: bare(u.From), To: bare(u.To), Goal: bare(u.Goal), Snapshot: u.Snapshot, DryRun: in.DryRun}
	for _, member := range u.Members {
		if release.Compare(member.Version, u.Goal) != 0 {
			r.Remaining = append(r.Remaining, member.Title())
		}
	}
	return r, nil
}

// fallbackTag returns "" without a fallback.
func (in UpgradeInput) fallbackTag() (string, error) {
	if in.Fallback == "" {
		return "", nil
	}
	_, tag, err := release.ParseEtcd(in.Fallback)
	if err != nil || release.MinorsApart(tag, in.Version) > 0 || !release.Older(tag, in.Version) {
		return "", faults.CodeUsage.Fault("--fallback is not an earlier patch release of "+in.Version, err,
			"name one, or leave the flag out")
	}
	return tag, nil
}

// bare returns the version in the tag of an image.
func bare(tag string) string {
	version, _, _ := strings.Cut(strings.TrimPrefix(tag, "v"), "-")
	return version
}

// installedMember returns the task of the member that runs on this etcd host, with all voters as endpoints.
func installedMember(ctx context.Context, m *app.Machine) (*etcdhost.Task, error) {
	flags, err := MemberFlags(ctx, m.Host)
	if err != nil {
		return nil, err
	}
	if kind, err := (&etcdhost.Task{Host: m.Host}).Installed(ctx); err != nil || kind == "" || flags == nil {
		return nil, faults.CodeUsage.Fault("this host runs no etcd that hactl etcd init or join set up", err,
			"run this on an etcd host", "on a control plane with stacked etcd: hactl upgrade etcd")
	}
	address, _ := netip.ParseAddr(etcd.HostOf(flags("initial-advertise-peer-urls"))) // otherwise that of the default route
	h, err := NewHoster(ctx, m, HostInput{Name: flags("name"), Address: address, DataDir: flags("data-dir"), CertDir: path.Dir(path.Dir(flags("trusted-ca-file")))})
	if err != nil {
		return nil, err
	}
	t := h.memberTask()
	if err := t.ChooseRuntime(ctx, "", m.Programs); err != nil {
		return nil, err
	}
	t.Endpoints, _ = t.Voters(ctx) // preflight says why they do not answer
	return &t, nil
}

// UpgradeResult is the result of Upgrade.
type UpgradeResult struct {
	Member string `json:"member"`
	// From and To are the same if the member has reached Goal, or waits for the others.
	From string `json:"from"`
	To   string `json:"to"`
	Goal string `json:"goal"`
	// Remaining are the members that do not run Goal.
	Remaining []string `json:"remaining,omitempty"`
	Snapshot  string   `json:"snapshot,omitempty"`
	DryRun    bool     `json:"dryRun,omitempty"`
}

// Text writes the result for people.
func (r *UpgradeResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	switch {
	case r.From == r.To && r.To != r.Goal:
		p.Line("%s stays at etcd %s until the other members have caught up.", r.Member, r.To)
	case r.From == r.To:
		p.Line("%s runs etcd %s.", r.Member, r.To)
	case r.DryRun:
		p.Line("%s would go from etcd %s to %s. Nothing was changed.", r.Member, r.From, r.To)
	default:
		p.Line("%s went from etcd %s to %s.", r.Member, r.From, r.To)
	}
	if r.Snapshot != "" {
		p.Line("The data from before is in %s, which is not encrypted.", r.Snapshot)
	}
	if len(r.Remaining) > 0 && !r.DryRun {
		p.Line("These members do not run %s yet: %s", r.Goal, report.Names(r.Remaining, report.Most))
		p.Line("Run the same command on each of them in turn, until none is left.")
	}
	return p.Err
}
