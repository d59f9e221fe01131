package migration

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// CopyPhase moves the data. The API server does not serve meanwhile. If it does not get ready with
// etcd, the node goes on with the old datastore.
func CopyPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "copy", Title: "move the data to etcd", Reads: []string{"the datastore"}, Writes: []string{config.DefaultEtcdDir, manifest},
		Skip:  (*Task).Copied,
		Apply: move, Undo: putBack,
	}
}

// Copied returns why there is nothing to copy, "" if there is.
func (t *Task) Copied() string {
	if t.copied {
		return "an earlier run has copied the data"
	}
	return ""
}

func move(ctx context.Context, t *Task) error {
	flags, err := t.flags(ctx)
	if err != nil {
		return err
	}
	dir := flags("data-dir")
	if err := t.pull(ctx); err != nil {
		return err
	}
	if err := t.Host.RemoveAll(ctx, path.Join(dir, made)); err != nil {
		return err
	}
	t.announced = true
	if err := t.Announce(ctx, true); err != nil { // the copy has it, too
		return err
	}
	// Without the kubelet, nothing starts the API server while data is copied.
	t.stopped = t.Now()
	if err := t.Host.Services().Stop(ctx, config.KubeletUnit); err != nil {
		return err
	}
	if err := t.end(ctx, apiServer); err != nil {
		return err
	}
	if err := t.copy(ctx, flags("name"), flags("initial-advertise-peer-urls"), path.Join(dir, made)); err != nil {
		return errors.Join(err, t.Host.RemoveAll(context.WithoutCancel(ctx), path.Join(dir, made)))
	}
	workflow.Report(ctx, fmt.Sprintf("%d keys were copied and verified", t.Keys))
	if err := t.Host.Services().Stop(ctx, nodefiles.KineUnit); err != nil {
		return err
	}
	// From here on, nothing starts the old datastore.
	if err := t.Host.Rename(ctx, nodefiles.KineSettings, kept); err != nil {
		return err
	}
	return t.startEtcd(ctx)
}

func (t *Task) copy(ctx context.Context, name, peerURL, dataDir string) error {
	source, hangUp, err := t.Open(ctx)
	if err != nil {
		return err
	}
	t.Keys, err = source.Make(ctx, name, peerURL, dataDir)
	return errors.Join(err, hangUp())
}

// flags returns those of the new etcd.
func (t *Task) flags(ctx context.Context) (func(name string) string, error) {
	flags, err := membership.ReadFlags(ctx, t.Host, nodefiles.MigrationDir)
	if err == nil && flags == nil {
		err = fs.ErrNotExist
	}
	if err != nil {
		return nil, fmt.Errorf("read the new manifest of etcd: %w", err)
	}
	return flags, nil
}

// pull gets the image of etcd if this node lacks it.
func (t *Task) pull(ctx context.Context) error {
	pod, err := staticpod.Read(ctx, t.Host, nodefiles.MigrationDir, etcdmember.PodName)
	if err != nil {
		return err
	}
	image := pod.Spec.Containers[0].Image
	exists, err := t.Runtime.ImageExists(ctx, image)
	if err == nil && !exists {
		workflow.Report(ctx, "pulling "+image)
		err = t.Runtime.PullImage(ctx, image)
	}
	if err != nil {
		return faults.CodeFailed.Fault("the image "+image+" is not on this node, and cannot be pulled", err, "put it on this node; nothing was changed")
	}
	return nil
}

// end ends static pods. The kubelet must not run.
func (t *Task) end(ctx context.Context, components ...string) error {
	pods, err := t.Pods(ctx, components...)
	if err != nil {
		return err
	}
	return t.End(ctx, grace, pods...)
}

// place moves the new data to where etcd will find it, if that was not done yet.
func (t *Task) place(ctx context.Context) error {
	flags, err := t.flags(ctx)
	if err != nil {
		return err
	}
	dir := flags("data-dir")
	if !nodefiles.Any(ctx, t.Host, path.Join(dir, made, member)) {
		return t.Host.RemoveAll(ctx, path.Join(dir, made))
	}
	if _, err := nodefiles.SetAside(ctx, t.Host, dir, nodefiles.WAL(dir), t.Now()); err != nil {
		return err
	}
	info, err := t.Host.Stat(ctx, dir)
	if err != nil {
		return err
	}
	if info.Owner != (host.Owner{}) { // etcd has a user of its own
		if err := t.Host.ChownTree(ctx, path.Join(dir, made), info.Owner); err != nil {
			return err
		}
	}
	if err := t.Host.Rename(ctx, path.Join(dir, made, member), path.Join(dir, member)); err != nil {
		return err
	}
	return t.Host.RemoveAll(ctx, path.Join(dir, made))
}

func (t *Task) startEtcd(ctx context.Context) error {
	if !nodefiles.Any(ctx, t.Host, manifest) {
		// After a boot, the API server has failed again and again. The kubelet would wait for up to
		// 5 min with the next start.
		if err := t.Host.Services().Stop(ctx, config.KubeletUnit); err != nil {
			return err
		}
		if err := t.place(ctx); err != nil {
			return err
		}
		data, err := t.Host.ReadFile(ctx, staticpod.Path(nodefiles.MigrationDir, etcdmember.PodName))
		if err != nil {
			return err
		}
		if err := t.Host.WriteFile(ctx, manifest, data, 0o600); err != nil {
			return err
		}
	}
	return t.start(ctx)
}

// start starts the kubelet, and returns when the API server is ready.
func (t *Task) start(ctx context.Context) error {
	kubelet, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	if err == nil && !kubelet.Active && t.Serves(ctx) != nil {
		// An interrupted run may have ended containers but not their pods. There, the next ones
		// would start only after 10 s.
		err = t.end(ctx, apiServer, etcdmember.PodName)
	}
	if err != nil {
		return err
	}
	etcd, server := crashlog.NewWatch(t.Runtime, etcdmember.PodName), crashlog.NewWatch(t.Runtime, apiServer)
	if err := t.Host.Services().Start(ctx, config.KubeletUnit); err != nil {
		return err
	}
	err = wait.For(ctx, t.Limit, wait.Condition{
		What: "this node's API server is ready",
		Peek: func(ctx context.Context) bool { return t.Serves(ctx) == nil },
		Check: func(ctx context.Context) (bool, string, error) {
			if t.Serves(ctx) == nil {
				return true, "", nil
			}
			err := etcd.Crashed(ctx)
			if err == nil {
				err = server.Crashed(ctx)
			}
			return false, "it does not answer yet", err
		},
	})
	if err == nil && !t.stopped.IsZero() {
		t.Paused = t.Now().Sub(t.stopped)
	}
	return err
}

// putBack lets the node go on with the old datastore.
func putBack(ctx context.Context, t *Task) error {
	services := t.Host.Services()
	if t.used {
		return fmt.Errorf("an earlier run has started etcd, which may have later data; to go on with the old data in spite of that: "+
			"systemctl stop kubelet; rm %s; mv %s %s; reboot", manifest, kept, nodefiles.KineSettings)
	}
	if nodefiles.Any(ctx, t.Host, kept) {
		if t.Serves(ctx) == nil {
			return errors.New("the API server works with etcd, and may have accepted writes; to finish, run the same command again")
		}
		if err := services.Stop(ctx, config.KubeletUnit); err != nil {
			return err
		}
		if err := errors.Join(t.end(ctx, apiServer, etcdmember.PodName), t.Host.Remove(ctx, manifest)); err != nil {
			return err
		}
		if err := t.Host.Rename(ctx, kept, nodefiles.KineSettings); err != nil {
			return err
		}
	}
	if err := errors.Join(services.Start(ctx, nodefiles.KineUnit), services.Start(ctx, config.KubeletUnit)); err != nil || !t.announced {
		return err
	}
	if err := t.Announce(ctx, false); err != nil {
		return fmt.Errorf("the old datastore is in use again, but control planes cannot join until the next migration: %w", err)
	}
	return nil
}
