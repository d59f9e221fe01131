package etcdmove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path"
	"slices"
	"syscall"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// leftName is that of the manifest of a member that has left, until its data has been moved aside.
// The kubelet ignores it.
const leftName = state.MovedOutName

// Left is the path of that manifest.
var Left = staticpod.Path(config.ManifestsDir, leftName)

var manifest = staticpod.Path(config.ManifestsDir, etcdmember.PodName)

// OutPhases are those of etcd move out, in order.
func OutPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{Name: "preflight", Title: "check that no API server needs this node's member", Reads: []string{"member list and health of etcd"}, Apply: checkUnused},
		{
			Name: "remove-etcd-member", Title: "remove this node's member from etcd", Writes: []string{"member of etcd"},
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) { return t.removal().Observe(ctx) },
			Apply:   func(ctx context.Context, t *Task) error { return t.removal().Apply(ctx) },
		},
		{
			Name: "set-aside", Title: "stop the member, and move its data aside", Writes: []string{manifest, config.DefaultEtcdDir},
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
				return workflow.DoneIf(!nodefiles.Any(ctx, t.Host, manifest, Left), nil)
			},
			Apply: setAside,
		},
	}
}

// IsLocal reports whether an API server with these endpoints uses the member on its own node.
func IsLocal(endpoints []string) bool {
	return slices.ContainsFunc(endpoints, func(url string) bool {
		address, _ := netip.ParseAddr(etcd.HostOf(url))
		return address.IsLoopback() || etcd.HostOf(url) == "localhost"
	})
}

func checkUnused(ctx context.Context, t *Task) error {
	names := func(endpoints []string) bool {
		return IsLocal(endpoints) || slices.ContainsFunc(endpoints, func(url string) bool { return etcd.HostOf(url) == t.Address.String() })
	}
	switch x := t.Recorded.External; {
	case x == nil || names(x.Endpoints):
		return faults.CodeUnsafe.Fault("the cluster's configuration needs this node's member of etcd", nil).With(
			faults.Here.Run("first name the etcd hosts in etcd.external", "hactl apply --move-etcd --config FILE"),
			faults.Here.Run("to take the whole node out", "hactl reset"))
	case names(t.Client.Endpoints):
		return faults.CodeUnsafe.Fault("this node's API server still uses its member of etcd", nil, "first run: hactl node refresh")
	}
	if err := t.checkMembers(ctx); err != nil {
		return err
	}
	own := slices.ContainsFunc(t.Report.Members, func(m etcd.MemberHealth) bool { return t.isOwn(m.Member) && !m.Learner })
	if own && !nodefiles.Any(ctx, t.Host, manifest, Left) {
		return faults.CodeUnsafe.Fault("the member of etcd on this node is not a static pod", nil, "take it over first: hactl etcd move in")
	}
	return t.removal().Confirm(ctx, t.Report)
}

func (t *Task) removal() *membership.Removal {
	return &membership.Removal{Etcd: t.Etcd, Is: t.isOwn, Limit: t.Timeouts.Etcd, Unsafe: func(_ etcd.Member, err error) error {
		return faults.CodeUnsafe.Fault("etcd would not survive the removal of this node's member", err, "see which members do not answer: hactl etcd status")
	}}
}

// AwaitPodGone returns when the kubelet has ended an etcd whose manifest is gone.
func (t *Task) AwaitPodGone(ctx context.Context) error {
	if t.Imagined {
		return nil
	}
	return wait.For(ctx, t.Timeouts.ControlPlane, wait.Condition{
		What: "the kubelet has stopped etcd",
		Check: func(ctx context.Context) (bool, string, error) {
			pods, err := t.Pods(ctx, etcdmember.PodName)
			for _, p := range pods {
				if p.Ready {
					return false, "its pod still runs", nil
				}
			}
			return err == nil, "", err
		},
	})
}

func setAside(ctx context.Context, t *Task) error {
	if nodefiles.Any(ctx, t.Host, manifest) {
		if err := errors.Join(t.Host.Remove(ctx, Left), t.Host.Rename(ctx, manifest, Left)); err != nil {
			return err
		}
	}
	pod, err := staticpod.Read(ctx, t.Host, config.ManifestsDir, leftName)
	if err != nil {
		return err
	}
	if err := t.AwaitPodGone(ctx); err != nil {
		return err
	}
	flags := membership.PodFlags(pod)
	dir, suffix := cmp.Or(flags("data-dir"), config.DefaultEtcdDir), ".old-"+t.Now().UTC().Format("20060102-150405")
	if log := flags("wal-dir"); log != "" {
		if _, err := t.moveAside(ctx, log, log+suffix); err != nil {
			return err
		}
	}
	// A directory with a file system of its own keeps the copy inside.
	if t.Backup, err = t.moveAside(ctx, path.Join(dir, "member"), dir+"-member"+suffix, path.Join(dir, "member"+suffix)); err != nil {
		return err
	}
	var certificates []string
	for _, name := range []string{"server", "peer", "healthcheck-client"} { // nothing would renew them
		base := path.Join(t.CertDir, "etcd", name)
		if base+".crt" != t.Client.CertFile {
			certificates = append(certificates, base+".crt", base+".key")
		}
	}
	if err := errors.Join(t.Host.RemoveAll(ctx, certificates...), t.NoteDataDir(ctx, "")); err != nil {
		return err
	}
	return t.Host.Remove(ctx, Left)
}

// moveAside renames a directory to the first of the places that is on its file system, and returns
// that; "" if there is no such directory.
func (t *Task) moveAside(ctx context.Context, dir string, places ...string) (place string, err error) {
	if _, err := t.Host.Stat(ctx, dir); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	for _, place = range places {
		if err = t.Host.Rename(ctx, dir, place); !errors.Is(err, syscall.EXDEV) {
			break
		}
	}
	if err != nil {
		return "", fmt.Errorf("move the data of etcd aside: %w", err)
	}
	return place, nil
}

// NoteDataDir tells the journal, from which reset knows whether this node has a member.
func (t *Task) NoteDataDir(ctx context.Context, dir string) error {
	r, err := nodefiles.ReadJournal(ctx, t.Host)
	if err != nil || r == nil || r.EtcdDataDir == dir {
		return err
	}
	r.EtcdDataDir = dir
	return nodefiles.WriteJournal(ctx, t.Host, *r)
}
