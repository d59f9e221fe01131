package recovery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Replaced ends the name of the copy of a machine's own file that a restore has replaced.
// Neither systemd nor the kubelet reads it.
const Replaced = ".before-restore"

// SavedFiles is the input of the phases that restore the kubelet's files, and the modes of all.
type SavedFiles struct {
	Host host.Host
	// Kubelet has the kubelet's files, in the order in which they are written.
	Kubelet []host.Content
	// Modes has modes and owners by path. A directory gets them only if it has to be created.
	Modes map[string]host.Info
	// EtcdOwner gets EtcdDirs.
	EtcdOwner host.Owner
	EtcdDirs  []string
}

// SavedDirectoriesPhase creates the directories of Modes.
func SavedDirectoriesPhase() workflow.Phase[SavedFiles] {
	return workflow.Phase[SavedFiles]{
		Name: "saved-directories", Title: "create the directories of the saved files", Hidden: true,
		Apply: func(ctx context.Context, t *SavedFiles) error {
			for _, dir := range slices.Sorted(maps.Keys(t.Modes)) { // parents first
				if was := t.Modes[dir]; was.Mode.IsDir() && !nodefiles.Any(ctx, t.Host, dir) {
					if err := t.Host.Mkdir(ctx, dir, was.Mode.Perm()); err != nil {
						return err
					}
					if err := t.setMode(ctx, dir); err != nil {
						return err
					}
				}
			}
			return nil
		},
	}
}

// SavedFilesPhase writes the kubelet's files, and gives all files their modes and owners.
func SavedFilesPhase() workflow.Phase[SavedFiles] {
	return workflow.Phase[SavedFiles]{
		Name: "saved-files", Title: "restore the kubelet's files, and modes and owners", Hidden: true,
		Apply: func(ctx context.Context, t *SavedFiles) error {
			for _, dir := range t.EtcdDirs {
				if nodefiles.Any(ctx, t.Host, dir) {
					if err := t.Host.ChownTree(ctx, dir, t.EtcdOwner); err != nil {
						return err
					}
				}
			}
			for _, f := range t.Kubelet {
				if err := t.replace(ctx, f); err != nil {
					return fmt.Errorf("restore %s: %w", f.Path, err)
				}
			}
			for _, file := range slices.Sorted(maps.Keys(t.Modes)) {
				if !t.Modes[file].Mode.IsDir() {
					if err := t.setMode(ctx, file); err != nil {
						return err
					}
				}
			}
			return nil
		},
	}
}

func (t *SavedFiles) setMode(ctx context.Context, name string) error {
	was := t.Modes[name]
	have, err := t.Host.Stat(ctx, name)
	if err != nil || have.Link || have.Mode.Type() != was.Mode.Type() || have.Mode == was.Mode && have.Owner == was.Owner {
		return ignoreMissing(err)
	}
	return t.Host.Chown(ctx, name, was.Owner, was.Mode.Perm())
}

func (t *SavedFiles) replace(ctx context.Context, f host.Content) error {
	have, err := nodefiles.ReadIfExists(ctx, t.Host, f.Path)
	if err != nil || have != nil && bytes.Equal(have, f.Data) {
		return err
	}
	if have != nil {
		workflow.Warn(ctx, fmt.Sprintf("%s is now the saved file; this machine's is kept as %[1]s%s", f.Path, Replaced))
		if err := t.Host.WriteFile(ctx, f.Path+Replaced, have, 0o600); err != nil {
			return err
		}
	}
	if err := t.Host.Mkdir(ctx, path.Dir(f.Path), 0o755); err != nil {
		return err
	}
	return t.Host.WriteFile(ctx, f.Path, f.Data, 0o600)
}

// SavedKubeletPhase starts the kubelet with the files that are there.
func SavedKubeletPhase() workflow.Phase[SavedFiles] {
	return workflow.Phase[SavedFiles]{
		Name: "kubelet-restore", Title: "start the kubelet with its saved settings", Writes: []string{config.KubeletUnit},
		Apply: func(ctx context.Context, t *SavedFiles) error {
			if err := kubeletunit.Install(ctx, t.Host); err != nil {
				return err
			}
			services := t.Host.Services()
			if err := errors.Join(services.Enable(ctx, config.KubeletUnit), services.Restart(ctx, config.KubeletUnit)); err != nil {
				return faults.CodeFailed.Fault(config.KubeletUnit+" does not start with the saved settings", err).With(
					faults.Here.Run("look at", "journalctl -xeu kubelet"),
					faults.Say("correct its files, and run the same command again: it keeps them"))
			}
			return nil
		},
	}
}
