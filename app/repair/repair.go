// Package repair has the use case hactl node repair, and the diagnosis that status shares with it.
package repair

import (
	"context"
	"io"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/usercopy"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/repair"
)

// Input is what Repair needs from its caller.
type Input struct {
	Scope nodeinfo.Scope
	// Config has no defaults yet. It counts only for what the cluster cannot say, and may be nil.
	Config *config.Init
	// Peers are the addresses of the other control planes or etcd hosts.
	Peers []string
	// Without names the addons that must stay away.
	Without []string
	// Sources say where programs come from.
	bootstrap.Sources
	AllowOutage, DryRun bool
	// KeepData rebuilds neither etcd's member nor containerd's database.
	KeepData bool
	// AwaitPods waits for this node's pods after containerd's database was rebuilt.
	AwaitPods bool
	// Suspects are the services and addons to which a failed check points; see repair.Task.
	Suspects []string
	// Confirm gets the damage before the first change. If it returns an error, nothing is changed.
	Confirm func(context.Context, *Result) error
}

const commandName = "hactl node repair"

// Result is the result of Repair.
type Result nodeinfo.Repaired

// Repair mends this machine and, on a control plane, the objects of its cluster. Damage that is left
// is part of the result, not an error.
func Repair(ctx context.Context, a *app.App, in Input, notify func(workflow.Event)) (*Result, error) {
	if err := in.validate(); err != nil {
		return nil, err
	}
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	if !in.DryRun {
		if err := m.Acquire(ctx, commandName); err != nil {
			return nil, err
		}
	}
	s := newSession(ctx, a, m, in)
	s.notify, s.task.OwnAPI = notify, s.ownAPI
	s.task.MoveAddress = s.moveAddress
	if err := s.refuse(ctx); err != nil {
		return nil, err
	}
	defer s.nameUnfinished(ctx)
	if in.Scope != nodeinfo.ScopeCluster {
		defer func() { usercopy.Warn(ctx, m.Host, m.Now(), notify) }()
	}
	found, unread := s.diagnose(ctx)
	r := &Result{Mended: []nodeinfo.Damage{}, Damage: append([]nodeinfo.Damage{}, certain(found)...), DryRun: in.DryRun}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if len(r.Damage) == 0 {
		if err := s.checkOneEtcd(ctx); err != nil {
			return nil, err
		}
	}
	if in.DryRun || !slices.ContainsFunc(r.Damage, func(d nodeinfo.Damage) bool { return len(d.Remedies) > 0 }) {
		if unread != nil && len(r.Damage) == 0 {
			s.explainFailure(ctx)
			return nil, unread
		}
		if len(r.Damage) > 0 {
			s.explainFailure(ctx)
		}
		return r, nil
	}
	if err := in.Confirm(ctx, r); err != nil {
		return nil, err
	}
	var containers map[string]corev1.ContainerStatus
	var err error
	if in.AwaitPods {
		containers, err = s.containerStates(ctx)
	}
	if err == nil {
		r, err = s.mend(ctx, workflow.Options{Notify: notify, Now: m.Now})
	}
	if err == nil && in.AwaitPods {
		err = s.awaitContainers(ctx, containers)
	}
	if err != nil {
		return nil, err
	}
	if len(r.Damage) > 0 {
		s.explainFailure(ctx)
	} else if in.Scope == "" { // hactl cluster does more after its check
		_, _ = s.task.Refresh(ctx) // the next command tries again
	}
	return r, nil
}

// explainFailure says what has changed on this machine. hactl cluster asks for that itself.
func (s *session) explainFailure(ctx context.Context) {
	if s.in.Scope == "" {
		s.warnOfChanges(ctx)
	}
}

func (s *session) unfinished(ctx context.Context) state.List {
	return state.Unfinished(ctx, s.m.Host, s.task.CertDir)
}

// nameUnfinished says how to end the operations that a repair leaves to their own commands. hactl cluster has
// them from the facts.
func (s *session) nameUnfinished(ctx context.Context) {
	for _, p := range s.unfinished(ctx) {
		if s.in.Scope == "" && p.Unreadable == "" && p.Finish != commandName {
			s.notify(s.m.Warning(p.Action().Under(p.What()).String()))
		}
	}
}

func (in Input) validate() error {
	if !in.Scope.Valid() {
		return faults.CodeUsage.Fault("--scope is none of host, load-balancer and cluster", nil, "leave it out to repair this host and the cluster's objects")
	}
	for _, peer := range in.Peers {
		if !roster.IsHost(peer) {
			return faults.CodeUsage.Fault("--peer "+textfile.Foreign(peer)+" is not an address", nil, "for example: --peer 10.0.0.12,10.0.0.13")
		}
	}
	for _, name := range in.Without {
		if !slices.Contains(addonNames, name) {
			return faults.CodeUsage.Fault("--without "+textfile.Foreign(name)+" is not an addon", nil, "use one of: "+strings.Join(addonNames, ", "))
		}
	}
	suspects := append([]string{config.KubeletUnit, repair.ContainerdUnit, "crio.service"}, machinestate.Pods...)
	for _, name := range in.Suspects {
		if !slices.Contains(suspects, name) {
			return faults.CodeUsage.Fault("--suspect "+textfile.Foreign(name)+" is nothing that a repair can try", nil, "use one of: "+strings.Join(suspects, ", "))
		}
	}
	_, err := in.versions()
	return err
}

func (in Input) versions() (nodeinfo.Versions, error) {
	versions, err := nodeinfo.ParseVersions(strings.FieldsFunc(in.Software, func(r rune) bool { return r == ',' }))
	if err != nil {
		return nil, faults.CodeUsage.Fault("--software is not a list of versions", err, "for example: --software runc=v1.5.4")
	}
	return versions, nil
}

// refuse returns a fault if there is nothing here that could be repaired.
func (s *session) refuse(ctx context.Context) error {
	root, err := linux.IsRoot(ctx, s.m.Host)
	if err == nil && !root {
		return faults.CodePreflight.Fault("not root", nil, "run the same command with sudo")
	}
	hasDamagedMark := slices.ContainsFunc(s.unfinished(ctx), func(p state.Pending) bool { return p.Unreadable != "" })
	if s.task.Role == nodeinfo.None && !s.task.Balancer && !hasDamagedMark {
		return faults.CodeUsage.Fault("this machine has nothing of a cluster, so there is nothing to repair", nil,
			"to make it a node: hactl join", "if it was reinstalled: hactl cluster repair")
	}
	if s.in.Scope == nodeinfo.ScopeCluster && s.task.Role != nodeinfo.ControlPlane {
		return faults.CodeUsage.Fault("only a control plane can repair the cluster's objects", nil, "run this on one of them")
	}
	return nil
}

func (s *session) coversObjects() bool {
	return s.task.Role == nodeinfo.ControlPlane && (s.in.Scope == "" || s.in.Scope == nodeinfo.ScopeCluster)
}

// diagnose returns the damage of the scope, and why the objects could not be examined.
func (s *session) diagnose(ctx context.Context) (list []nodeinfo.Damage, _ error) {
	if s.in.Scope != nodeinfo.ScopeCluster {
		list = s.task.WithTried(ctx, s.task.Diagnose(ctx))
	}
	if !s.coversObjects() {
		return list, nil
	}
	objects, err := s.objects(ctx)
	if err != nil {
		return list, err
	}
	more, err := objects.Diagnose(ctx)
	return append(list, s.task.WithTried(ctx, more)...), err
}

func (s *session) mend(ctx context.Context, o workflow.Options) (*Result, error) {
	var mended, left []nodeinfo.Damage
	var err error
	if s.in.Scope != nodeinfo.ScopeCluster {
		if mended, left, err = s.task.Mend(ctx, o); err != nil {
			return nil, err
		}
	}
	if left = certain(left); s.coversObjects() {
		done, rest, err := s.mendObjects(ctx, o)
		if err != nil && len(left) == 0 { // otherwise the damage says why the API does not answer
			return nil, err
		}
		mended, left = append(mended, done...), append(left, rest...)
	}
	if err := s.task.RecordTried(ctx, s.in.Scope, left); err != nil {
		return nil, err
	}
	return &Result{Mended: append([]nodeinfo.Damage{}, mended...), Damage: append([]nodeinfo.Damage{}, left...), Kept: s.task.Kept}, nil
}

func (s *session) mendObjects(ctx context.Context, o workflow.Options) (mended, left []nodeinfo.Damage, _ error) {
	objects, err := s.objects(ctx)
	if err != nil {
		return nil, nil, err
	}
	return objects.Mend(ctx, o)
}

// certain leaves out the damage that only other hosts could confirm.
func certain(list []nodeinfo.Damage) []nodeinfo.Damage {
	return slices.DeleteFunc(list, func(d nodeinfo.Damage) bool { return d.Doubtful })
}

// Code is 1 if damage is left.
func (r *Result) Code() faults.Code { return app.FailedUnless(len(r.Damage) == 0) }

// Text writes what was mended, and what is damaged.
func (r *Result) Text(w io.Writer) error {
	p := report.To(w)
	for _, d := range r.Mended {
		p.Line("fixed: %s", d.WhatWas())
	}
	for _, place := range r.Kept {
		p.Line("note: what was replaced is in %s", place)
	}
	for _, d := range r.Damage {
		if r.DryRun {
			health.PrintPlanned(p, d)
		} else {
			health.PrintLeft(p, d)
		}
	}
	switch {
	case len(r.Damage) > 0:
	case len(r.Mended) > 0:
		p.Line("Repaired. To prove that pods work: hactl check")
	default:
		p.Line("Found no damage. To prove that pods work: hactl check")
	}
	return p.Err
}

// Diagnose returns the damage of this machine, none while a command is changing it. It changes nothing.
func Diagnose(ctx context.Context, a *app.App) []nodeinfo.Damage {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	if m.LockHolder(ctx) != "" {
		return nil
	}
	s := newSession(ctx, a, m, Input{})
	return s.task.WithTried(ctx, certain(s.task.Diagnose(ctx)))
}

// diagnoseForCluster is Diagnose with the damage that only hactl cluster can confirm or mend. It
// also returns the intact files that other hosts may have lost.
func (s *session) diagnoseForCluster(ctx context.Context) (list []nodeinfo.Damage, shared []string) {
	// Only hactl cluster relies on that path. Users may run their own hactl from anywhere.
	elsewhere := nodefiles.Program(ctx, s.m.Host, path.Base(nodeinfo.InstallPath), kubeletunit.ProgramDirs()[2:]) != ""
	if s.task.Journal.Use != "" && !elsewhere && s.preparation(nil).Prepared(ctx) {
		s.extra = []repair.File{{Path: nodeinfo.InstallPath, Form: repair.Program, Mode: 0o755, Remedy: nodeinfo.Install}}
	}
	return s.task.WithTried(ctx, s.task.Diagnose(ctx)), s.task.Shared(ctx)
}

// DiagnoseObjects returns the damage of the cluster's objects. It changes nothing.
func DiagnoseObjects(ctx context.Context, a *app.App) ([]nodeinfo.Damage, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	s := newSession(ctx, a, m, Input{Scope: nodeinfo.ScopeCluster})
	if s.unfinished(ctx).Changing() || m.LockHolder(ctx) != "" {
		return nil, nil // it may be about to create them
	}
	return s.diagnose(ctx)
}
