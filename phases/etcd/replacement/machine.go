package replacement

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

// maxExits is how often the new member may end before it counts as broken.
const maxExits = 3

func (t *Task) isPod() bool { return path.Ext(t.File) == ".yaml" }

// source has File and its copies.
func (t *Task) source() etcdmember.Source {
	if t.isPod() {
		return etcdmember.PodAt(t.File)
	}
	return etcdmember.UnitAt(t.File)
}

// initialIn returns the initial cluster in a content of File.
func (t *Task) initialIn(text string) (*etcd.Initial, error) {
	member, err := t.source().Parse([]byte(text))
	if err != nil {
		return nil, err
	}
	return membership.Flags(member.Flag).Initial(), nil
}

// machine is how etcd runs here, for package membership.
func (t *Task) machine() membership.Machine {
	m := membership.Machine{
		OnDisk: t.onDisk, Put: t.put, Halt: t.halt,
		IsRight: func(ctx context.Context, in etcd.Initial) (bool, error) {
			have, err := t.onDisk(ctx)
			return have != nil && *have == in, err
		},
	}
	switch {
	case t.Imagined:
	case t.isPod():
		watch := crashlog.NewWatch(t.Runtime, etcdmember.PodName)
		m.Crashed = watch.Crashed
		m.Restart = func(ctx context.Context) error { return t.Restart(ctx, etcdmember.PodName, watch) }
	default:
		m.Crashed = func(ctx context.Context) error {
			return crashlog.ServiceCrashed(ctx, t.Host, etcdmember.PodName, path.Base(t.File), 0, maxExits)
		}
	}
	return m
}

func (t *Task) onDisk(ctx context.Context) (*etcd.Initial, error) {
	data, err := nodefiles.ReadIfExists(ctx, t.Host, t.File)
	if err != nil || data == nil {
		return nil, err
	}
	return t.initialIn(string(data))
}

// put starts the new member, which differs from the old one only in its initial cluster.
func (t *Task) put(ctx context.Context, in etcd.Initial) error {
	text := joining(t.text, t.old.Flag("initial-cluster"), in)
	if written, err := t.initialIn(text); err != nil || *written != in {
		return errors.Join(fmt.Errorf("%s has an --initial-cluster that hactl cannot replace", t.File), err)
	}
	if err := t.Host.Mkdir(ctx, t.old.DataDir(), 0o700); err != nil {
		return err
	}
	if err := t.halt(ctx); err != nil {
		return err
	}
	return t.start(ctx, text)
}

// writes reports whether put would write this content of File.
func (t *Task) writes(text string) bool {
	in, err := t.initialIn(text)
	return err == nil && joining(t.text, t.old.Flag("initial-cluster"), *in) == text
}

// joining returns the content of a manifest or a unit, in which each flag has a line of its
// own, with another initial cluster.
func joining(text, old string, in etcd.Initial) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		const cluster, state = "--initial-cluster=", "--initial-cluster-state="
		switch {
		case strings.Contains(line, cluster+old):
			b.WriteString(strings.Replace(line, cluster+old, cluster+in.Cluster, 1))
			b.WriteString(strings.Replace(line, cluster+old, state+in.State, 1))
		case !strings.Contains(line, state) && !strings.Contains(line, "--force-new-cluster"):
			b.WriteString(line)
		}
	}
	return b.String()
}

func (t *Task) start(ctx context.Context, text string) error {
	if !t.isPod() {
		return units.Start(ctx, t.Host, t.File, []byte(text))
	}
	if err := t.Host.WriteFile(ctx, t.File, []byte(text), 0o600); err != nil {
		return err
	}
	// A run that was killed may have stopped the kubelet to remove the old pod.
	kubelet, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	if err != nil || kubelet.Active {
		return err
	}
	return t.Host.Services().Start(ctx, config.KubeletUnit)
}

// halt stops the member so that it does not start again.
func (t *Task) halt(ctx context.Context) error {
	if !t.isPod() {
		return units.Remove(ctx, t.Host, t.File)
	}
	seen := nodefiles.Any(ctx, t.Host, t.File)
	if err := t.Host.Remove(ctx, t.File); err != nil || t.Imagined {
		return err
	}
	return t.Forget(ctx, seen)
}
