package kubelet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/replace"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// ConfigPhase is phase kubelet-config of an upgrade: it gives this node the
// configuration that the cluster has for its kubelets. The kubelet restarts only if
// that changes something. If it does not become healthy, the earlier configuration is
// put back. The kubelet's command line stays as it is, unless Task.Flags is set.
func ConfigPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "kubelet-config", Title: "update the configuration of the kubelet", Patches: true, Version: true, Worker: true,
		Reads:  []string{"ConfigMap kube-system/kubelet-config"},
		Writes: []string{path.Join(config.KubeletDir, "config.yaml"), config.KubeletUnit},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			list, err := t.outdated(ctx)
			return workflow.DoneIf(len(list) == 0, err)
		},
		Apply: reconfigure,
	}
}

// outdated returns the configuration files that differ from the cluster's, and those of an interrupted run. The one
// with settings of this node only has to exist.
func (t *Task) outdated(ctx context.Context) (list []file, _ error) {
	all, err := t.files(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range all {
		live, err := nodefiles.ReadIfExists(ctx, t.Host, f.path)
		if err != nil {
			return nil, err
		}
		var differs bool
		switch name := path.Base(f.path); {
		case name == "instance-config.yaml":
			if differs = live == nil; !differs {
				f.data = live
			}
		case name == "kubeadm-flags.env" && t.Flags != "":
			f.data = t.migratedFlags(live)
			differs = !bytes.Equal(live, f.data)
		case name == "config.yaml":
			differs = !bytes.Equal(live, f.data) && !kubeadm.SameKubelet(live, f.data)
		case f.path == state.FailoverDropIn:
			differs = !bytes.Equal(live, f.data)
		default:
			continue
		}
		if differs || nodefiles.Any(ctx, t.Host, state.CopyPath(state.KubeletChange, f.path)) {
			list = append(list, f)
		}
	}
	return list, nil
}

func reconfigure(ctx context.Context, t *Task) error {
	list, err := t.outdated(ctx)
	if err != nil {
		return err
	}
	change, modes := replace.Change{Op: state.KubeletChange}, map[string]fs.FileMode{}
	for _, f := range list {
		change.Files, modes[f.path] = append(change.Files, host.Content{Path: f.path, Data: f.data}), f.perm
	}
	write := func(ctx context.Context, files []host.Content) error {
		for _, f := range files {
			if err := t.put(ctx, f, modes[f.Path]); err != nil {
				return fmt.Errorf("write the kubelet's configuration: %w", err)
			}
		}
		return nil
	}
	if _, changesUnit := modes[state.FailoverDropIn]; changesUnit { // its copy lies beside it
		if err := t.Host.Mkdir(ctx, path.Dir(state.FailoverDropIn), 0o755); err != nil {
			return err
		}
	}
	change.Use = func(ctx context.Context, files []host.Content) error {
		if err := write(ctx, files); err != nil || t.awaitsNewProgram(ctx) {
			return err
		}
		return t.Restart(ctx)
	}
	change.UseAgain = func(ctx context.Context, files []host.Content) error {
		workflow.Report(ctx, "the kubelet does not work with its new configuration: putting the earlier one back")
		return change.Use(ctx, files)
	}
	if _, dry := t.Host.(*host.Overlay); !dry {
		return replace.Run(ctx, t.Host, change)
	}
	err = change.Use(ctx, change.Files) // a dry run shows no copies
	for _, f := range list {
		err = errors.Join(err, replace.Forget(ctx, t.Host, state.CopyPath(change.Op, f.path)))
	}
	return err
}

// put writes a file, or removes one without Data.
func (t *Task) put(ctx context.Context, f host.Content, mode fs.FileMode) error {
	if f.Data == nil {
		return t.Host.Remove(ctx, f.Path)
	}
	if f.Path == state.FailoverDropIn {
		if err := t.Host.Mkdir(ctx, path.Dir(f.Path), 0o755); err != nil {
			return err
		}
	}
	return t.Host.WriteFile(ctx, f.Path, f.Data, mode)
}

// awaitsNewProgram reports whether a restart would start another kubelet before VersionPhase has
// drained the node for it.
func (t *Task) awaitsNewProgram(ctx context.Context) bool {
	if t.Program == nil {
		return false
	}
	installed, _ := Installed(ctx, t.Host)
	running := t.Running(ctx, t.Program.API)
	return installed == t.Program.Version && running != "" && running != installed
}

// Restart restarts the kubelet, and waits until it is healthy.
func (t *Task) Restart(ctx context.Context) error {
	services := t.Host.Services()
	before, err := services.Status(ctx, config.KubeletUnit)
	if err != nil {
		return err
	}
	if !before.Active && !before.Failed {
		return nil // it was stopped, and reads its files when it starts
	}
	if err := services.Reload(ctx); err != nil { // packages change the unit without telling systemd
		return err
	}
	if err := services.Restart(ctx, config.KubeletUnit); err != nil {
		return faults.CodeFailed.Fault(config.KubeletUnit+" does not start", err, "look at: journalctl -xeu kubelet")
	}
	url, err := t.healthURL(ctx)
	if err != nil || url == "" {
		return err
	}
	w := &watched{Task: t, restarts: before.Restarts}
	return wait.For(ctx, t.HealthLimit, w.healthy(url))
}
