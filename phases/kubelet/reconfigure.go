package kubelet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/wait"
	"github.com/hactl/hactl/phases/shared/nodefiles"
)

// ConfigPhase is phase kubelet-config of an upgrade: it gives this node the
// configuration that the cluster has for its kubelets. The kubelet restarts only if
// that changes something. If it does not become healthy, the earlier configuration is
// put back. The kubelet's command line stays as it is, unless Task.Flags is set.
func ConfigPhase() phases.Phase[Task] {
	return phases.Phase[Task]{
		Name: "kubelet-config", Title: "update the configuration of the kubelet", Patches: true, Version: true, Worker: true,
		Reads:  []string{"ConfigMap kube-system/kubelet-config"},
		Writes: []string{path.Join(config.KubeletDir, "config.yaml"), config.KubeletUnit},
		Observe: func(ctx context.Context, t *Task) (phases.State, error) {
			list, err := t.outdated(ctx)
			return phases.DoneIf(len(list) == 0, err)
		},
		Apply: reconfigure,
	}
}

// kept returns where the earlier content of a file is until the kubelet works with the new
// one.
func kept(file string) string { return path.Join(path.Dir(file), "."+path.Base(file)+".before") }

// replaced is a file with its earlier content, nil if it did not exist.
type replaced struct {
	file
	before []byte
}

// outdated returns the configuration files that differ from the cluster's. The one
// with settings of this node only has to exist.
func (t *Task) outdated(ctx context.Context) ([]replaced, error) {
	all, err := t.files(ctx)
	if err != nil {
		return nil, err
	}
	var list []replaced
	for _, f := range all {
		live, err := nodefiles.ReadIfExists(ctx, t.Host, f.path)
		if err != nil {
			return nil, err
		}
		switch path.Base(f.path) {
		case "instance-config.yaml":
			if live == nil {
				list = append(list, replaced{f, nil})
			}
		case "kubeadm-flags.env":
			if t.Flags == "" {
				continue
			}
			f.data = t.migratedFlags(live)
			fallthrough
		case "config.yaml":
			before, err := nodefiles.ReadIfExists(ctx, t.Host, kept(f.path))
			if err != nil {
				return nil, err
			}
			if before != nil { // an earlier run was interrupted
				list = append(list, replaced{f, before})
			} else if !bytes.Equal(live, f.data) && (path.Ext(f.path) == ".env" || !kubeadm.SameKubelet(live, f.data)) {
				list = append(list, replaced{f, live})
			}
		}
	}
	return list, nil
}

func reconfigure(ctx context.Context, t *Task) error {
	list, err := t.outdated(ctx)
	if err != nil {
		return err
	}
	for _, f := range list {
		if f.before != nil {
			if err := t.Host.WriteFile(ctx, kept(f.path), f.before, f.perm); err != nil {
				return fmt.Errorf("keep the kubelet's configuration: %w", err)
			}
		}
		if err := t.Host.WriteFile(ctx, f.path, f.data, f.perm); err != nil {
			return fmt.Errorf("write the kubelet's configuration: %w", err)
		}
	}
	if t.awaitsNewProgram(ctx) {
		return t.forget(ctx, list)
	}
	failed := t.Restart(ctx)
	if ctx.Err() != nil {
		return failed // the same command continues
	}
	if failed == nil {
		return t.forget(ctx, list)
	}
	phases.Report(ctx, "the kubelet does not work with its new configuration: putting the earlier one back")
	for _, f := range list {
		if f.before == nil {
			err = errors.Join(err, t.Host.Remove(ctx, f.path))
			continue
		}
		err = errors.Join(err, t.Host.WriteFile(ctx, f.path, f.before, f.perm))
	}
	return errors.Join(failed, err, t.Restart(ctx), t.forget(ctx, list))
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

func (t *Task) forget(ctx context.Context, list []replaced) (err error) {
	for _, f := range list {
		if nodefiles.Any(ctx, t.Host, kept(f.path)) {
			err = errors.Join(err, t.Host.Remove(ctx, kept(f.path)))
		}
	}
	return err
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
		return phases.CodeFailed.Fault(config.KubeletUnit+" does not start", err, "look at: journalctl -xeu kubelet")
	}
	url, err := t.healthURL(ctx)
	if err != nil || url == "" {
		return err
	}
	w := &watched{Task: t, restarts: before.Restarts}
	return wait.For(ctx, t.HealthLimit, w.healthy(url))
}
