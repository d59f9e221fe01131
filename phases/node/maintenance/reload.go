package maintenance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/replace"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// unitTrial is how long a unit must run until its settings count as accepted.
	unitTrial = 10 * time.Second
	// fileLimit is the size of the largest file that a reload replaces, in bytes.
	fileLimit = 4 << 20
)

// reload is the data of one run of ReloadPhases.
type reload struct {
	files []string
	from  string

	// next has the files that change, and those of an interrupted run.
	next    []host.Content
	readers []string
	// manifests are the static pods of the user's among the files.
	manifests []*manifest
	// probed are the components that have passed the kubelet's probes with the previous files.
	probed []string
}

// ReloadPhases is node reload. The new content of each file is at its path below from, unless
// that is "".
func ReloadPhases(files []string, from string) []workflow.Phase[Task] {
	r := &reload{files: files, from: from}
	return []workflow.Phase[Task]{
		{Name: "preflight", Title: "find what reads the files, and check that it may restart", Apply: r.preflight},
		{Name: "restart", Title: "write the files, and restart what reads them", Apply: r.apply},
	}
}

func (r *reload) preflight(ctx context.Context, t *Task) error {
	unit, err := t.Host.Services().Status(ctx, t.Unit)
	if err == nil && !unit.Active && !unit.Failed && nodefiles.Any(ctx, t.Host, state.MaintenanceFile) {
		return faults.CodeUnsafe.Fault("this machine is out of service, so nothing could try the files", nil).With(
			faults.Here.Run("put it back into service first", "hactl node resume"))
	}
	for _, file := range r.files {
		if t.runsAsPod(ctx, file) {
			m, err := r.stageManifest(ctx, t, file)
			if err != nil {
				return err
			}
			if m != nil {
				r.manifests = append(r.manifests, m)
			}
			continue
		}
		changes, err := r.stage(ctx, t.Host, file)
		readers := t.Readers(ctx, file)
		if err == nil && !changes {
			readers, err = t.Outdated(ctx, file)
		}
		if err != nil {
			return err
		}
		r.readers = append(r.readers, readers...)
	}
	slices.Sort(r.readers) // which puts the runtime before the kubelet
	r.readers = slices.Compact(r.readers)
	if slices.ContainsFunc(r.readers, t.isEtcdHostMember) {
		return t.mayStop(ctx, "restarts")
	}
	if pods := r.pods(); len(pods) > 0 && t.Restarter != nil {
		return t.Restarter.Check(ctx, pods...)
	}
	return nil
}

// stage reports whether a file gets another content, or has one that has yet to prove itself.
func (r *reload) stage(ctx context.Context, files host.Files, file string) (bool, error) {
	next, due, err := r.nextContent(ctx, files, file)
	if due {
		r.next = append(r.next, host.Content{Path: file, Data: next})
	}
	return due, err
}

// nextContent returns what a file is to have, and whether its readers must try that.
func (r *reload) nextContent(ctx context.Context, files host.Files, file string) (next []byte, due bool, _ error) {
	kept, err := replace.Kept(ctx, files, state.Reload, file)
	if err != nil || r.from == "" && kept == nil {
		return nil, false, err
	}
	now, err := readLimited(ctx, files, file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, err
	}
	if r.from == "" {
		return now, true, nil
	}
	if next, err = readLimited(ctx, files, path.Join(r.from, file)); err != nil {
		return nil, false, err
	}
	return next, kept != nil || now == nil || !bytes.Equal(now, next), nil
}

func readLimited(ctx context.Context, files host.Files, file string) ([]byte, error) {
	data, err := files.ReadHead(ctx, file, fileLimit+1)
	if err != nil {
		return nil, err
	}
	if len(data) > fileLimit {
		return nil, faults.CodeUsage.Fault(file+" is larger than 4 MiB", nil, "replace the file yourself, and leave out --from")
	}
	return append([]byte{}, data...), nil // not nil, even if it is empty
}

func (r *reload) pods() []string {
	return slices.DeleteFunc(slices.Clone(r.readers), func(reader string) bool { return !IsPod(reader) })
}

func (t *Task) isEtcdHostMember(reader string) bool {
	return t.Restarter == nil && t.Member != nil && (reader == etcdmember.PodName || reader == t.Unit && reader != config.KubeletUnit)
}

func (r *reload) apply(ctx context.Context, t *Task) error {
	if err := r.replaceFiles(ctx, t); err != nil {
		return err
	}
	for _, m := range r.manifests {
		if err := r.replaceManifest(ctx, t, m); err != nil {
			return err
		}
	}
	return nil
}

// setAsideUntried saves the copy of an interrupted run if a reader of its file has been stopped since. This run
// then cannot show that the new content works.
func (r *reload) setAsideUntried(ctx context.Context, t *Task, file string) error {
	kept, err := replace.Kept(ctx, t.Host, state.Reload, file)
	if err != nil || kept == nil {
		return err
	}
	hadReaders := len(kept.Readers) > 0 || path.Dir(file) == config.ManifestsDir
	if !hadReaders || len(t.Readers(ctx, file)) > 0 {
		return nil
	}
	if err := replace.SetAside(ctx, t.Host, state.Reload, file); err != nil {
		return err
	}
	if earlier := replace.Earlier(ctx, t.Host, state.Reload, file); len(earlier) > 0 {
		workflow.Warn(ctx, "nothing runs that could try "+file+"; its earlier content is kept in "+strings.Join(earlier, " and "))
	}
	return nil
}

func (r *reload) replaceFiles(ctx context.Context, t *Task) error {
	for _, f := range r.next {
		if err := r.setAsideUntried(ctx, t, f.Path); err != nil {
			return err
		}
	}
	if t.Restarter != nil {
		r.probed = r.passedProbes(ctx, t)
	}
	return replace.Run(ctx, t.Host, replace.Change{
		Op: state.Reload, Files: r.next, Readers: r.readers, Back: "the previous files are back, and work",
		Works: state.Worked{Probes: len(r.probed) > 0 && len(r.probed) == len(r.pods())},
		Use:   func(ctx context.Context, files []host.Content) error { return r.switchTo(ctx, t, files) },
	})
}

// passedProbes returns the components that pass the kubelet's probes now, or have done so before an interrupted run.
func (r *reload) passedProbes(ctx context.Context, t *Task) []string {
	passing := t.Restarter.PassingProbes(ctx, r.pods())
	var earlier []string
	for _, f := range r.next {
		kept, _ := replace.Kept(ctx, t.Host, state.Reload, f.Path) // replace.Run reports the error
		if replace.Usable(kept) && kept.Worked != nil && kept.Worked.Probes {
			earlier = append(earlier, kept.Readers...)
		}
	}
	return slices.DeleteFunc(r.pods(), func(pod string) bool { return !slices.Contains(passing, pod) && !slices.Contains(earlier, pod) })
}

func (r *reload) switchTo(ctx context.Context, t *Task, files []host.Content) error {
	for _, f := range files {
		if err := r.put(ctx, t.Host, f); err != nil {
			return fmt.Errorf("write %s: %w", f.Path, err)
		}
	}
	for _, reader := range r.readers {
		var err error
		if t.isEtcdHostMember(reader) {
			err = t.restartMember(ctx, reader)
		} else if !IsPod(reader) {
			err = t.restartUnit(ctx, reader)
		}
		if err != nil {
			return err
		}
	}
	pods := r.pods()
	if len(pods) == 0 || t.Restarter == nil {
		return nil
	}
	return t.Restarter.RestartProving(ctx, pods, r.probed)
}

// put keeps the owner of an existing file, which may be a component's own user. A new one gets
// the mode that it has below from.
func (r *reload) put(ctx context.Context, files host.Files, f host.Content) error {
	switch {
	case f.Data == nil:
		return files.Remove(ctx, f.Path)
	case nodefiles.Any(ctx, files, f.Path):
		return files.ReplaceFiles(ctx, f)
	}
	staged, err := files.Stat(ctx, path.Join(r.from, f.Path))
	if errors.Is(err, fs.ErrNotExist) { // it is the copy of an interrupted run
		return files.WriteFile(ctx, f.Path, f.Data, 0o600)
	}
	if err != nil {
		return err
	}
	return files.WriteFile(ctx, f.Path, f.Data, staged.Mode.Perm())
}

func (t *Task) restartMember(ctx context.Context, reader string) (err error) {
	t.moveLeader(ctx)
	if IsPod(reader) {
		err = t.Pods.Recreate(ctx, reader, grace)
	} else {
		err = t.restartUnit(ctx, reader)
	}
	if err != nil {
		return err
	}
	return wait.For(ctx, t.Limit, t.steady("this machine's etcd is in sync", 0, t.memberServes))
}

func (t *Task) restartUnit(ctx context.Context, unit string) error {
	workflow.Report(ctx, "restarting "+unit)
	services := t.Host.Services()
	if err := services.Reload(ctx); err != nil {
		return err
	}
	exited := func(why error) error {
		return faults.CodeFailed.Fault(unit+" does not run with these files", why).With(
			faults.Here.Run("see why", "journalctl -u "+unit))
	}
	if err := services.Restart(ctx, unit); err != nil {
		return exited(err)
	}
	began := t.Now()
	return wait.For(ctx, 2*unitTrial, wait.Condition{What: unit + " keeps running", Check: func(ctx context.Context) (bool, string, error) {
		s, err := services.Status(ctx, unit)
		if err == nil && (!s.Active || s.Started.After(began)) {
			err = exited(errors.New("it has exited"))
		}
		return err == nil && t.Now().Sub(began) >= unitTrial, "", err
	}})
}
