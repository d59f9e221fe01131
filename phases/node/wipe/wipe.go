package wipe

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// Task is the input of this package's phases.
type Task struct {
	Host   host.Host
	Record *Record
	// Dial returns the API server at a URL, with the first of the kubeconfigs. Only AwaitPhase uses it.
	Dial func(files host.Files, server string, kubeconfigs []string) kube.API

	// IsUnrecorded says that BeginPhase could not write to the disk. No later phase of this package may run then.
	IsUnrecorded bool
	// Deleted are the paths that this run has deleted.
	Deleted []string
}

// AwaitPhase waits until one of the record's API servers is ready, which it is only with a working datastore.
func AwaitPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "await-others", Title: "wait until another control plane works without this one",
		Reads: []string{"/readyz of the other API servers"}, Apply: awaitOthers,
	}
}

func awaitOthers(ctx context.Context, t *Task) error {
	const kubeconfig = "/admin.conf"
	files := host.NewMemory()
	if err := files.WriteFile(ctx, kubeconfig, t.Record.Kubeconfig, 0o600); err != nil {
		return err
	}
	var servers []kube.API
	for _, url := range t.Record.Servers {
		servers = append(servers, t.Dial(files, url, []string{kubeconfig}))
	}
	var revision int64
	err := wait.For(ctx, wait.Outage, wait.Condition{
		What: "another API server is ready",
		Check: func(ctx context.Context) (bool, string, error) {
			for _, server := range servers {
				if kube.Probe(ctx, server, wait.Prompt).State != kube.Ready {
					continue
				}
				revision = Revision(ctx, server)
				if revision != 0 || t.Record.Revision == 0 {
					return true, "", nil
				}
			}
			return false, "", nil
		},
	})
	if err == nil {
		return t.Record.checkContinued(revision)
	}
	if ctx.Err() != nil {
		return err
	}
	return faults.CodeTimeout.Fault("this node is reset, but keeps its data and keys, because no other control plane works", err).With(
		faults.Say("once one works, run the same command again"),
		faults.Here.Run("or, to keep them, and see where they are", "hactl reset --force"))
}

// Phase deletes the secrets and the outdated data of a host, and last its record. The caller has proven that the
// cluster works without the host.
func Phase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "wipe", Title: "delete the cluster's data, keys and credentials",
		Writes: []string{"old data of etcd, backups, uploads and credentials (deleted)"}, Apply: wipe,
	}
}

func wipe(ctx context.Context, t *Task) error {
	if err := t.checkLeft(ctx); err != nil {
		return err
	}
	if err := errors.Join(t.saveReplacedKeys(ctx), context.Cause(ctx)); err != nil {
		return err
	}
	for _, secret := range t.Record.secrets(ctx, t.Host) {
		if err := t.delete(ctx, secret.Path, secret.Path); err != nil {
			return err
		}
	}
	if err := t.dropKeysInUse(ctx); err != nil {
		return err
	}
	for _, data := range t.Record.outdatedData(ctx, t.Host) {
		parts := []string{data}
		if info, _ := t.Host.Stat(ctx, data); info.Mode.IsDir() && !info.Link {
			parts = logLast(data)
		}
		if err := t.delete(ctx, data, parts...); err != nil {
			return err
		}
	}
	if ctx.Err() != nil { // the searches above have then found nothing
		return context.Cause(ctx)
	}
	return t.Host.Remove(ctx, state.RemovalFile)
}

// checkLeft refuses a host that is still a part of a cluster, or is one again.
func (t *Task) checkLeft(ctx context.Context) error {
	isNode := nodefiles.Any(ctx, t.Host, append(nodefiles.Manifests()[1:], nodefiles.Conf("kubelet.conf"), nodefiles.JournalPath)...)
	isMember := false
	if t.Record.Role == nodeinfo.EtcdHost {
		unit, _ := t.Host.Services().Status(ctx, path.Base(etcdmember.UnitFile)) // without a service manager, the files decide
		isMember = unit.Active || runsEtcd(ctx, t.Host)
	}
	if isNode || isMember {
		return faults.CodeUnsafe.Fault("nothing is deleted, because this host is still a node or a member of etcd", nil).With(
			faults.Operator.Run("to remove it, set absent: true, and then", "hactl cluster apply"))
	}
	return nil
}

// delete removes the parts of one thing. It only empties a file system of its own.
func (t *Task) delete(ctx context.Context, thing string, parts ...string) error {
	if points, _ := t.Host.MountPoints(ctx, thing); len(points) > 0 && points[0] == thing {
		info, _ := t.Host.Stat(ctx, thing)
		parts = nil
		for _, name := range info.Names {
			parts = append(parts, path.Join(thing, name))
		}
	}
	if err := t.Host.RemoveAll(ctx, parts...); err != nil {
		return fmt.Errorf("delete %s: %w", thing, err)
	}
	t.Deleted = append(t.Deleted, thing)
	return nil
}
