package repair

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/repair/internal/edits"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	// RecordDir has one record for each service and static pod.
	RecordDir    = "/var/lib/hactl/last-worked"
	recordFormat = 1
	// A reader with more or larger files has no record.
	mostRecordedFiles = 32
	recordedFileLimit = 64 << 10
)

// record has the files with which a unit or a component, their reader, was last seen working.
type record struct {
	Format int       `json:"format"`
	Seen   time.Time `json:"seen"`
	// Files have their content by path, with secret lines masked.
	Files map[string]string `json:"files"`
	Epoch epoch             `json:"epoch"`
	// Socket is the kubelet's runtime, and Mount what has held the data of etcd or containerd.
	Socket string `json:"socket,omitempty"`
	Mount  mount  `json:"mount,omitzero"`
}

func recordFile(reader string) string { return path.Join(RecordDir, reader+".json") }

// readRecord returns the zero value for a record that is missing, damaged or of a later format.
func readRecord(ctx context.Context, files host.Files, reader string) record {
	return readRecordFile(ctx, files, recordFile(reader))
}

func readRecordFile(ctx context.Context, files host.Files, file string) (r record) {
	data, _ := files.ReadHead(ctx, file, textLimit)
	err := json.Unmarshal(data, &r)
	if err != nil || r.Format != recordFormat {
		return record{}
	}
	return r
}

// recordedReaders returns the services and components, each after those that it needs.
func (t *inspector) recordedReaders(ctx context.Context) []string {
	services := slices.DeleteFunc(t.Units(ctx), func(unit string) bool { return !isService(unit) })
	return append(services, t.components()...)
}

func isService(reader string) bool { return path.Ext(reader) == ".service" }

var unitDirs = []string{"/etc/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system"}

// settingsOf returns the existing configuration files of a reader, whoever has written them.
func (t *inspector) settingsOf(ctx context.Context, reader string) (list []string) {
	add := func(files ...string) {
		for _, file := range files {
			info, err := t.Host.Stat(ctx, file)
			if err == nil && info.Mode.IsRegular() && !slices.Contains(list, file) {
				list = append(list, file)
			}
		}
	}
	addAll := func(dir, extension string) {
		for _, name := range t.names(ctx, dir) {
			if path.Ext(name) == extension {
				add(path.Join(dir, name))
			}
		}
	}
	if !isService(reader) {
		add(manifest(reader))
		add(t.namedSettings(ctx, reader)...)
		return list
	}
	for _, dir := range unitDirs {
		add(path.Join(dir, reader))
		addAll(path.Join(dir, reader+".d"), ".conf")
	}
	add(t.unitValues(ctx, list, "EnvironmentFile")...)
	switch reader {
	case config.KubeletUnit:
		add(kubeletconf.Read(ctx, t.Host).Files...)
	case ContainerdUnit:
		add(containerdConfig)
		addAll("/etc/containerd/conf.d", ".toml")
	default:
		add(balancerFileOf(reader))
	}
	return list
}

// settingsFlags name files that hold no keys, and that a component reads only when it starts. A file that
// it reloads may have worked long after its record, and taking it back could grant rights again.
var settingsFlags = []string{
	"admission-control-config-file", "audit-policy-file", "config", "egress-selector-config-file", "tracing-config-file",
}

func (t *inspector) namedSettings(ctx context.Context, component string) (files []string) {
	pod := t.pod(ctx, component)
	if pod == nil {
		return nil
	}
	for _, flag := range settingsFlags {
		value, _ := staticpod.Flag(pod, flag)
		file, mounted := staticpod.HostPath(pod, value)
		if mounted && value != "" {
			files = append(files, file)
		}
	}
	return files
}

// unitValues returns the first words of a setting in the files of a unit, if they are paths.
func (t *inspector) unitValues(ctx context.Context, files []string, setting string) (list []string) {
	for _, file := range files {
		for line := range strings.Lines(t.text(ctx, file)) {
			value, found := strings.CutPrefix(strings.TrimSpace(line), setting+"=")
			first, _, _ := strings.Cut(strings.TrimLeft(value, "-+"), " ")
			if found && path.IsAbs(first) {
				list = append(list, first)
			}
		}
	}
	return list
}

// describe returns the record that a reader would get now, and when its files were last written.
func (t *Task) describe(ctx context.Context, reader string, old record) (r record, written time.Time) {
	files := t.settingsOf(ctx, reader)
	r = record{Format: recordFormat, Seen: t.Now().UTC(), Files: map[string]string{}, Epoch: t.epochOf(ctx, reader, files)}
	for _, file := range files {
		text := t.text(ctx, file)
		info, _ := t.Host.Stat(ctx, file) // after the content, so that an edit between both shows
		if len(text) > recordedFileLimit || len(files) > mostRecordedFiles || !utf8.ValidString(text) {
			return record{}, t.Now()
		}
		r.Files[file] = text
		if text != old.Files[file] || strings.Contains(text, "=/") && isService(reader) { // earlier releases took such a secret for a path
			r.Files[file] = edits.Mask(text)
		}
		if info.Changed.After(written) {
			written = info.Changed
		}
	}
	switch reader {
	case config.KubeletUnit:
		r.Socket = t.Socket
	case ContainerdUnit:
		r.Mount = t.mountOf(ctx, t.containerdRoot(ctx))
	case roster.Etcd, etcdUnit:
		r.Mount = t.mountOf(ctx, t.EtcdDataDir(ctx))
	}
	return r, written
}

func (r record) equals(other record) bool {
	return maps.Equal(r.Files, other.Files) && maps.Equal(r.Epoch, other.Epoch) && r.Mount == other.Mount
}

// IsRecorded reports whether all records are up to date.
func (t *Task) IsRecorded(ctx context.Context) bool {
	return !slices.ContainsFunc(t.recordedReaders(ctx), func(reader string) bool {
		old := readRecord(ctx, t.Host, reader)
		next, _ := t.describe(ctx, reader, old)
		return !next.equals(old)
	})
}

// Remember is for a machine on which the check has just passed. It records the files of each service and
// component that runs with them and works, and keeps the record before. It records nothing on a machine with
// damage that breaks something. It returns the readers whose records are up to date.
func (t *Task) Remember(ctx context.Context) (current []string, err error) {
	return t.updateRecords(ctx, func(reader string, old, next record, written time.Time) bool {
		return maps.Equal(old.Files, next.Files) || t.hasLoaded(ctx, reader, t.lastEdited(ctx, old, next, written))
	})
}

// Refresh is Remember without a check. It only notes that recorded files still work with other programs or keys.
func (t *Task) Refresh(ctx context.Context) (current []string, err error) {
	return t.updateRecords(ctx, func(_ string, old, next record, _ time.Time) bool { return maps.Equal(old.Files, next.Files) })
}

// RememberMachine records the machine itself, after the check has passed. It returns the likely causes of a
// failure among what others than hactl have changed since the record before.
func (t *Task) RememberMachine(ctx context.Context, dial apiprobe.Dial) ([]string, error) {
	if len(t.recordedReaders(ctx)) == 0 || t.pending(ctx).Changing() {
		return nil, nil
	}
	changes, err := machinestate.Remember(ctx, t.Host, machinestate.Dial(dial), t.Now())
	return machinestate.Unexplained(changes), err
}

// lastEdited returns when the files in which two records differ came into place, or were removed, if that is
// after they were written.
func (t *inspector) lastEdited(ctx context.Context, old, next record, written time.Time) time.Time {
	var paths []string
	for file, text := range next.Files {
		if text != old.Files[file] {
			paths = append(paths, file)
		}
	}
	for file := range old.Files {
		// The kubelet writes into its own directory all the time.
		if !t.exists(ctx, file) && path.Dir(file) != config.KubeletDir {
			paths = append(paths, path.Dir(file))
		}
	}
	return t.lastTouched(ctx, written, paths...)
}

func (t *Task) updateRecords(ctx context.Context, isProven func(reader string, old, next record, written time.Time) bool) (current []string, err error) {
	intact := sync.OnceValue(func() bool {
		breaks := func(f *finding) bool { return len(f.Breaks) > 0 && !f.Doubtful || f.Kind == nodeinfo.KindAddress }
		return !t.pending(ctx).Changing() && !slices.ContainsFunc(t.diagnose(ctx), breaks) && ctx.Err() == nil
	})
	for _, reader := range t.recordedReaders(ctx) {
		old := readRecord(ctx, t.Host, reader)
		next, written := t.describe(ctx, reader, old)
		switch {
		case len(next.Files) == 0:
		case next.equals(old):
			current = append(current, reader)
		case isProven(reader, old, next, written) && t.doesItsJob(ctx, reader) == nil && intact():
			err = errors.Join(err, t.writeRecord(ctx, reader, old, next))
			current = append(current, reader)
		}
	}
	return current, err
}

func (t *Task) writeRecord(ctx context.Context, reader string, old, next record) error {
	if old.Files != nil && !maps.Equal(old.Files, next.Files) {
		for file, text := range old.Files {
			old.Files[file] = edits.Mask(text) // an earlier release may have missed a secret
		}
		data, _ := json.Marshal(old) // it has only strings and a time
		if err := t.Host.WriteFile(ctx, machinestate.Earlier(recordFile(reader)), data, 0o600); err != nil {
			return err
		}
	}
	data, _ := json.Marshal(next)
	return t.Host.WriteFile(ctx, recordFile(reader), data, 0o600)
}

// Forget removes the records that a command of hactl has outdated since it began, by changing their
// files or removing their readers. No repair may take such a change back, unless it was interrupted
// before it had worked.
func (t *Task) Forget(ctx context.Context, began time.Time) (err error) {
	readers := t.recordedReaders(ctx)
	if len(readers) == 0 && t.exists(ctx, RecordDir) {
		return t.Host.RemoveAll(ctx, RecordDir)
	}
	copies := t.copies(ctx)
	unproven := func(file string) bool {
		return slices.ContainsFunc(copies, func(c *state.Copy) bool { return c.File == file })
	}
	for _, name := range t.names(ctx, RecordDir) {
		reader, isRecord := strings.CutSuffix(name, ".json")
		byCommand := func(c change) bool { return !c.written.Before(began) && !unproven(c.file) }
		if isRecord && (!slices.Contains(readers, reader) || slices.ContainsFunc(t.changesOf(ctx, reader), byCommand)) {
			err = errors.Join(err, t.Host.RemoveAll(ctx, recordFile(reader), machinestate.Earlier(recordFile(reader))))
		}
	}
	return err
}
