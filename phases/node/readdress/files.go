package readdress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/replace"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	// fileLimit is the size of the largest file that is edited, in bytes.
	fileLimit = 10 << 20
	// stopGrace is how long a container may take to exit.
	stopGrace = 3 * time.Second
)

// read returns a file as it is on the disk, including adopted changes; nil if there is no such file.
func (t *Task) read(ctx context.Context, file string) ([]byte, error) {
	info, err := t.Host.Stat(ctx, file)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && !info.Mode.IsRegular():
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", file, err)
	case info.Size > fileLimit:
		return nil, faults.CodeFailed.Fault(file+" is larger than 10 MiB", nil, "move it away", again)
	}
	return t.Host.ReadHead(ctx, file, int(info.Size)+1)
}

// list returns the paths in a directory that end with suffix.
func (t *Task) list(ctx context.Context, dir, suffix string) (paths []string) {
	info, _ := t.Host.Stat(ctx, dir) // a worker lacks some directories
	for _, name := range info.Names {
		if strings.HasSuffix(name, suffix) {
			paths = append(paths, path.Join(dir, name))
		}
	}
	return paths
}

// texts returns the files in which the address is replaced as text.
func (t *Task) texts(ctx context.Context) []string {
	k := t.Kubelet
	list := slices.Concat(t.list(ctx, config.KubernetesDir, ".conf"), t.Records,
		k.Files, k.EnvironmentFiles, k.UnitFiles, []string{k.Kubeconfig, nodefiles.JournalPath})
	for _, file := range t.list(ctx, config.ManifestsDir, "") {
		// A control plane that has not moved keeps running. Its etcd no longer uses --initial-cluster.
		usesMovedEtcd := t.together() && file == staticpod.Path(config.ManifestsDir, roster.APIServer)
		if t.Change.ControlPlane || usesMovedEtcd || !slices.Contains(nodefiles.Manifests(), file) {
			list = append(list, file)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// edits returns the new content of each file that still names an old address.
func (t *Task) edits(ctx context.Context) ([]host.Content, error) {
	list, err := t.certificates(ctx)
	if err != nil {
		return nil, err
	}
	for _, file := range t.texts(ctx) {
		data, err := t.read(ctx, file)
		if err != nil {
			return nil, err
		}
		if text := withoutLostSecond(t.Change.replace(string(data)), t.Addresses); text != string(data) {
			list = append(list, host.Content{Path: file, Data: []byte(text)})
		}
	}
	return list, nil
}

func backUp(ctx context.Context, t *Task) error {
	c := &t.Change
	c.Backup = cmp.Or(c.Backup, config.KubernetesDir+"/tmp/hactl-address-"+t.Now().UTC().Format("20060102-150405"))
	if err := t.save(ctx); err != nil {
		return err
	}
	for _, file := range c.Files {
		data, err := t.read(ctx, file)
		if err == nil {
			err = t.keep(ctx, file, data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keep adds a file to the backup, unless an interrupted run has done that.
func (t *Task) keep(ctx context.Context, name string, data []byte) error {
	if nodefiles.Any(ctx, t.Host, path.Join(t.Change.Backup, name)) {
		return nil
	}
	if err := t.Host.WritePrivate(ctx, t.Change.Backup, map[string][]byte{strings.TrimPrefix(name, "/"): data}); err != nil {
		return fmt.Errorf("back up %s: %w", name, err)
	}
	return nil
}

func writeFiles(ctx context.Context, t *Task) error {
	if err := replace.Translate(ctx, t.Host, func(data []byte) []byte { return []byte(t.Change.replace(string(data))) }); err != nil {
		return err
	}
	edits, err := t.edits(ctx)
	if err != nil {
		return err
	}
	return t.Host.ReplaceFiles(ctx, edits...)
}
