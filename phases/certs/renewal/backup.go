package renewal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// marker is the file in a backup whose run has not finished. It holds what the
	// run renews.
	marker = state.RenewalName
	// stamp is the time in the name of a backup, in UTC.
	stamp = "20060102-150405"
	// kept is the number of backups that a run leaves, its own included.
	kept = 3
	// resumable is how long after its beginning a run can be continued. Later, what
	// it renewed may have to be renewed again.
	resumable = 24 * time.Hour
)

// Backups returns the paths of the backups in a directory, the newest first.
func Backups(ctx context.Context, t *Task) ([]string, error) {
	info, err := t.Host.Stat(ctx, t.Backups)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look for backups: %w", err)
	}
	var list []string
	for _, name := range slices.Backward(info.Names) {
		if strings.HasPrefix(name, state.RenewalPrefix) {
			list = append(list, path.Join(t.Backups, name))
		}
	}
	return list, nil
}

// Latest returns the newest backup, "" if there is none. If a run was interrupted that put one
// back, it is that one: the newest has what the run replaced.
func Latest(ctx context.Context, t *Task) (string, error) {
	list, err := Backups(ctx, t)
	if err != nil || len(list) == 0 {
		return "", err
	}
	purpose, err := nodefiles.ReadIfExists(ctx, t.Host, path.Join(list[0], marker))
	if err != nil {
		return "", fmt.Errorf("look for an interrupted run: %w", err)
	}
	_, restored, _ := strings.Cut(string(purpose), restores)
	return cmp.Or(strings.TrimSpace(restored), list[0]), nil
}

// restores is the beginning of the last line of a purpose.
const restores = "\nrestore: "

// purpose is what a run renews, to tell whether another one continues it.
func (t *Task) purpose() string {
	return fmt.Sprintf("items: %s\nfrom: %s"+restores+"%s\n", strings.Join(t.Only, " "), t.From, t.Restore)
}

// resume chooses the directory of the backup: that of an interrupted run for the
// same purpose, or a new one.
func (t *Task) resume(ctx context.Context) error {
	list, err := Backups(ctx, t)
	if err != nil {
		return err
	}
	now := t.now().UTC()
	for _, dir := range list {
		began, err := time.Parse(stamp, strings.TrimPrefix(path.Base(dir), state.RenewalPrefix))
		if err != nil || now.Sub(began).Abs() > resumable {
			continue
		}
		purpose, err := nodefiles.ReadIfExists(ctx, t.Host, path.Join(dir, marker))
		if err != nil {
			return fmt.Errorf("look for an interrupted run: %w", err)
		}
		if string(purpose) == t.purpose() && !t.foreign(ctx, dir) {
			t.backup, t.resumed = dir, true
			return nil
		}
	}
	t.resumed = false
	for ; ; now = now.Add(time.Second) {
		t.backup = path.Join(t.Backups, state.RenewalPrefix+now.Format(stamp))
		if !slices.Contains(list, t.backup) {
			return nil
		}
	}
}

// foreign reports whether a backup has certificates of another cluster: a reset leaves backups.
func (t *Task) foreign(ctx context.Context, dir string) bool {
	return slices.ContainsFunc(t.Items, func(it Item) bool {
		p := &plan{Item: it}
		old, err := t.load(ctx, it, dir)
		p.ca, _ = keypair.Load(keypair.From(ctx, t.Host), it.CA)
		return err == nil && old.pair.Cert != nil && p.ca.Cert != nil && it.Name != KubeletServing && t.stranger(p, old)
	})
}

// unsaved returns the contents of the files that will be replaced and are not in the
// backup, by their paths within it.
func (t *Task) unsaved(ctx context.Context) (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, p := range t.plans {
		if p.skip != "" {
			continue
		}
		for _, file := range p.old.files() {
			if !t.missing(ctx, path.Join(t.backup, file)) {
				continue
			}
			data, err := t.Host.ReadFile(ctx, file)
			if err != nil {
				return nil, fmt.Errorf("back up %s: %w", file, err)
			}
			files[strings.TrimPrefix(file, "/")] = data
		}
	}
	return files, nil
}

func observeBackup(ctx context.Context, t *Task) (workflow.State, error) {
	files, err := t.unsaved(ctx)
	return workflow.DoneIf(len(files) == 0, err)
}

// writeBackup also proves that there is space for the new files, which are as large.
func writeBackup(ctx context.Context, t *Task) error {
	files, err := t.unsaved(ctx)
	if err == nil {
		err = t.removeBegun(ctx)
	}
	if err != nil {
		return err
	}
	if err = t.Host.WritePrivate(ctx, t.backup, map[string][]byte{marker: []byte(t.purpose())}); err == nil {
		err = t.Host.WritePrivate(ctx, t.backup, files)
	}
	if err == nil {
		workflow.Report(ctx, "the old files are in "+t.backup)
		return nil
	}
	if !t.resumed {
		err = errors.Join(err, t.Host.RemoveAll(ctx, t.backup))
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return faults.CodeFailed.Fault("there is no space for a backup in "+t.Backups+"; nothing was changed", err,
			"make space: df -h "+path.Dir(t.Backups))
	}
	return fmt.Errorf("write the backup: %w", err)
}

// removeBegun removes the directories of runs that were killed before they had saved anything:
// they have nothing but a temporary file.
func (t *Task) removeBegun(ctx context.Context) error {
	list, err := Backups(ctx, t)
	if err != nil {
		return err
	}
	for _, dir := range list {
		info, err := t.Host.Stat(ctx, dir)
		if err != nil {
			return fmt.Errorf("look at the backup %s: %w", dir, err)
		}
		saved := slices.ContainsFunc(info.Names, func(name string) bool { return !strings.HasPrefix(name, host.TempPrefix(marker)) })
		if !saved {
			if err := t.Host.RemoveAll(ctx, dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// finish marks the backup as that of a finished run, and removes the oldest ones.
func finish(ctx context.Context, t *Task) error {
	if err := t.Host.Remove(ctx, path.Join(t.backup, marker)); err != nil {
		return fmt.Errorf("finish the backup: %w", err)
	}
	list, err := Backups(ctx, t)
	if err != nil || len(list) <= kept {
		return err
	}
	return t.Host.RemoveAll(ctx, list[kept:]...)
}
