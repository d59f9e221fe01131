package recovery

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	// startLimit is how long this node's member may take to answer, after its last progress.
	startLimit = time.Minute
	// etcdGrace is how long etcd may take to end, and grace the others: an API server
	// without etcd does not end by itself.
	etcdGrace, grace = 10 * time.Second, 2 * time.Second
)

const (
	// member is the entry of a data directory that has all data of etcd, and staging the
	// one in which new data is made.
	member, staging = "member", "recovery"
)

func startService(ctx context.Context, t *Task) error {
	s := t.Host.Services()
	if t.Unit != "" {
		if err := s.Reload(ctx); err != nil {
			return err
		}
	}
	return s.Start(ctx, t.service())
}

// startAgain also waits for etcd where no API server does.
func startAgain(ctx context.Context, t *Task) error {
	if err := startService(ctx, t); err != nil || t.Serves != nil {
		return err
	}
	return wait.For(ctx, startLimit, wait.Condition{
		What: "etcd has a quorum", Progress: crashlog.NewLoading(t.Host, t.old.DataDir()).Progress,
		Check: func(ctx context.Context) (bool, string, error) {
			r, err := t.health(ctx)
			if err != nil && !errors.Is(err, etcd.ErrUnreachable) {
				return false, "", refused(err)
			}
			own := t.own(r)
			return own != nil && own.Err == nil && r.HasQuorum(), "it does not answer", nil
		},
	})
}

// reinstateMember brings back the file of a member that an interrupted replacement has stopped. Preflight has
// found its data, which may be the last.
func (t *Task) reinstateMember(ctx context.Context) error {
	source := t.source()
	if nodefiles.Any(ctx, t.Host, source.File) {
		return nil
	}
	data, err := t.Host.ReadFile(ctx, source.BeforeReplacement)
	switch {
	case err != nil:
		return err
	case source.IsUnit:
		return units.Start(ctx, t.Host, source.File, data)
	}
	return t.Host.WriteFile(ctx, source.File, data, 0o600)
}

// start starts etcd, and returns when etcd has a quorum or will not get one.
func start(ctx context.Context, t *Task) error {
	if err := t.reinstateMember(ctx); err != nil {
		return err
	}
	if err := startService(ctx, t); err != nil {
		return err
	}
	crashed := func(ctx context.Context) error {
		return crashlog.ServiceCrashed(ctx, t.Host, "etcd", t.service(), 0, 3)
	}
	if t.Unit == "" {
		crashed = crashlog.NewWatch(t.Runtime, etcdmember.PodName).Crashed
	}
	var now memberStates
	var since time.Time // from when this node's member is known to run
	if t.answered {
		since = time.Now()
	}
	noneStarts := false
	err := wait.For(ctx, t.loadLimit(ctx), wait.Condition{
		What: "etcd has a quorum", Progress: crashlog.NewLoading(t.Host, t.old.DataDir()).Progress,
		Check: func(ctx context.Context) (_ bool, _ string, err error) {
			seen, err := t.state(ctx)
			if err != nil || ctx.Err() != nil { // at the limit, everyone seems to be gone
				return false, "", err
			}
			now = seen
			if since.IsZero() && (t.answered || len(now.running) > 0) {
				since = time.Now()
			}
			alone := !now.enough && !since.IsZero() && time.Since(since) >= t.Patience
			if alone && !t.Quorum {
				if err := t.checkNoneStarts(ctx, now); err != nil {
					return false, err.Error(), nil
				}
				noneStarts = ctx.Err() == nil // at the limit, every port seems to be closed
			}
			return t.Quorum || alone || crashed(ctx) != nil, "too few members run", nil
		},
	})
	var late *wait.TimeoutError
	switch {
	case err != nil && !errors.As(err, &late):
		return err
	case t.Quorum:
		return nil
	case now.enough:
		return faults.CodeUnsafe.Fault("enough members of etcd run, but they have no quorum", err).With(
			faults.Say("open port 2380 between the control planes, in both directions"),
			faults.Here.Run("see what etcd says", "crictl logs $(crictl ps -a --name etcd -q | head -1)"))
	}
	t.surveyed = now.voters != nil
	if !noneStarts {
		if err := t.checkNoneStarts(ctx, now); err != nil {
			return err
		}
	}
	if err := t.compare(ctx, now); err != nil {
		return err
	}
	return t.checkSpace(ctx, now.report)
}

// memberStates is what is known of the members of etcd at one moment.
type memberStates struct {
	report  etcd.Report
	voters  []etcd.Member // unknown if this node's member does not run
	running []etcd.Member // of them; a running one need not answer clients
	enough  bool          // for a quorum
}

// state asks the members, and sets Quorum. It asks at both of their ports at once, because each question waits for
// the silent ones.
func (t *Task) state(ctx context.Context) (memberStates, error) {
	var s memberStates
	var peers sync.WaitGroup
	peers.Go(func() {
		if voters, running, err := t.Presence(ctx, t.old.PeerURL()); err == nil {
			s = memberStates{voters: voters, running: running, enough: len(running) >= etcd.Quorum(len(voters))}
		}
	})
	report, err := t.health(ctx)
	peers.Wait()
	if err != nil && !errors.Is(err, etcd.ErrUnreachable) {
		return s, refused(err)
	}
	s.report = report
	own := t.own(report)
	t.Quorum = report.HasQuorum() && own != nil && own.Err == nil
	return s, nil
}

// stop ends the other components together, and then etcd, without which the API server would not end.
func stop(ctx context.Context, t *Task) error {
	if err := t.Host.Services().Stop(ctx, t.service()); err != nil || t.Unit != "" {
		return err
	}
	end := func(component string, limit time.Duration) error {
		pods, err := t.Pods(ctx, component)
		if err != nil {
			return err
		}
		return t.End(ctx, limit, pods...)
	}
	var others errgroup.Group
	for _, component := range staticpods.Components() {
		if component != etcdmember.PodName {
			others.Go(func() error { return end(component, grace) })
		}
	}
	if err := others.Wait(); err != nil {
		return err
	}
	return end(etcdmember.PodName, etcdGrace)
}

// making returns the directories in which new data is made, which are on the disks where it will
// be. The log has one of its own only if it is not in the data.
func making(dataDir, logDir, name string) (d database.Dirs, all []string) {
	d.Data = path.Join(dataDir, name)
	if logDir == "" {
		return d, []string{d.Data}
	}
	d.Log = path.Join(path.Dir(logDir), unfinished+"-log")
	return d, []string{d.Data, d.Log}
}

// restore replaces the data of etcd and its manifest.
func restore(ctx context.Context, t *Task) error {
	source := t.source()
	made, all := making(t.old.DataDir(), t.old.SeparateLogDir(), staging)
	if !t.resumed {
		if err := t.rebuild(ctx, made, all); err != nil {
			return errors.Join(err, t.Host.RemoveAll(context.WithoutCancel(ctx), all...))
		}
		if t.finished {
			if err := t.Host.RemoveAll(ctx, source.BeforeRecovery); err != nil {
				return err
			}
		}
		// From here on, nothing starts the old member.
		if err := t.Host.Rename(ctx, source.File, source.BeforeRecovery); err != nil {
			return err
		}
	}
	if nodefiles.Any(ctx, t.Host, path.Join(made.Data, member)) {
		if err := t.replaceData(ctx, made); err != nil {
			return err
		}
	}
	// No member is left from which an unfinished replacement could get data.
	if err := t.Host.RemoveAll(ctx, append(all, source.BeforeReplacement)...); err != nil {
		return err
	}
	workflow.Report(ctx, "the old data of etcd is now in "+t.Backup)
	return t.writeManifest(ctx)
}

// rebuild makes the new data. The others may have come back while this node's member stopped. An
// etcd that did not answer could not name them before, but its data does.
func (t *Task) rebuild(ctx context.Context, to database.Dirs, all []string) error {
	r, err := t.health(ctx)
	if err != nil && !errors.Is(err, etcd.ErrUnreachable) {
		return refused(err)
	}
	s := memberStates{report: r}
	if !t.surveyed && !r.HasQuorum() {
		s = t.survey(ctx, s)
		if err := t.checkNoneStarts(ctx, s); err != nil {
			return err
		}
	}
	if err := t.compare(ctx, s); err != nil {
		return err
	}
	if err := t.Host.RemoveAll(ctx, all...); err != nil {
		return err
	}
	if err := t.Rebuild(ctx, t.dirs(), t.old.Name(), t.old.PeerURL(), to); err != nil {
		return t.explainDamage(err)
	}
	old, err := t.Host.Stat(ctx, path.Join(t.old.DataDir(), member))
	if err != nil || old.Owner == (host.Owner{}) {
		return err
	}
	for _, dir := range all { // etcd may have a user of its own
		err = errors.Join(err, t.Host.ChownTree(ctx, dir, old.Owner))
	}
	return err
}

// replaceData moves the old data aside, unless an earlier run has done so, and the new data
// to its place.
func (t *Task) replaceData(ctx context.Context, made database.Dirs) error {
	backup, err := nodefiles.SetAside(ctx, t.Host, t.old.DataDir(), t.old.LogDir(), t.Now())
	if err != nil {
		return err
	}
	t.Backup = cmp.Or(backup, t.Backup)
	return place(ctx, t.Host, made, t.old.DataDir(), t.old.SeparateLogDir())
}

// place moves new data to where etcd will find it. The data comes last, so that it is there when
// the log is.
func place(ctx context.Context, files host.Files, made database.Dirs, dataDir, logDir string) error {
	if made.Log != "" && nodefiles.Any(ctx, files, made.Log) {
		if err := files.Rename(ctx, made.Log, logDir); err != nil {
			return err
		}
	}
	return files.Rename(ctx, path.Join(made.Data, member), path.Join(dataDir, member))
}

// writeManifest writes the manifest of etcd as it was, but for the only member of a cluster.
func (t *Task) writeManifest(ctx context.Context) error {
	source := t.source()
	founding := etcd.Founding(t.old.Name(), t.old.PeerURL()).Cluster
	if source.IsUnit {
		data, err := t.Host.ReadFile(ctx, source.BeforeRecovery)
		if err != nil {
			return err
		}
		data = units.SetFlag(data, "initial-cluster", founding)
		data = units.SetFlag(data, "initial-cluster-state", "")
		return t.Host.WriteFile(ctx, source.File, data, 0o644)
	}
	pod := t.old.Pod.DeepCopy()
	c := staticpod.Main(pod)
	c.Command = slices.DeleteFunc(c.Command, func(arg string) bool {
		return strings.HasPrefix(arg, "--initial-cluster-state") || strings.HasPrefix(arg, "--force-new-cluster")
	})
	for i, arg := range c.Command {
		if strings.HasPrefix(arg, "--initial-cluster=") {
			c.Command[i] = "--initial-cluster=" + founding
		}
	}
	data, err := yaml.Marshal(pod)
	if err != nil {
		return err
	}
	return t.Host.WriteFile(ctx, source.File, data, 0o600)
}

// StagingDir returns where a recovery makes the new data for a data directory.
func StagingDir(dataDir string) string { return path.Join(dataDir, staging) }
