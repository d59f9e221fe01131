// Package hardening is the phase family of what the hardened profile needs on a node besides
// its settings: the API server's files, file modes, and the kubelet's serving certificate.
package hardening

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

const notHardened = "the cluster does not have the hardened profile"

// Task is the input of the phases.
type Task struct {
	Host    host.Host
	Cluster *config.Cluster
	// Accounts are the users that the components run as; nil means root.
	Accounts staticpod.Accounts
	// DryRun means that no kubelet is really started.
	DryRun bool
}

// NeedsFiles reports whether FilesPhase has work in this cluster. An argument may still name one
// of the files after the cluster has left the profile.
func (t *Task) NeedsFiles() bool {
	return len(profile.Files(t.Cluster)) > 0 || t.preparesLogDir()
}

// FilesPhase writes the files without which a hardened API server does not start. It never
// replaces one, so the user's changes stay.
func FilesPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "hardening", Title: "write the files of the hardened profile", Version: true,
		Writes: []string{profile.Dir, "with RootlessControlPlane, the directory of the audit log"},
		Skip: func(t *Task) string {
			if !t.NeedsFiles() {
				return "the API server uses no file of the hardened profile"
			}
			return ""
		},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			if len(t.missing(ctx)) > 0 {
				return workflow.Missing, nil
			}
			return workflow.DoneIf(t.logDirReady(ctx))
		},
		Apply: func(ctx context.Context, t *Task) error {
			for _, f := range t.missing(ctx) {
				// They hold no secret, and the API server may not be root.
				if err := errors.Join(t.Host.Mkdir(ctx, profile.Dir, 0o755), t.Host.WriteFile(ctx, f.Path, f.Data, 0o644)); err != nil {
					return fmt.Errorf("write %s: %w", f.Path, err)
				}
			}
			if err := t.makeLogDir(ctx); err != nil {
				return faults.CodeFailed.Fault("cannot give "+profile.LogDir+" to the API server", err,
					"a timer may not write there; in that case run: hactl node refresh")
			}
			return nil
		},
	}
}

func (t *Task) missing(ctx context.Context) (list []host.Content) {
	for _, f := range profile.Files(t.Cluster) {
		if !nodefiles.Any(ctx, t.Host, f.Path) {
			list = append(list, f)
		}
	}
	return list
}

// preparesLogDir reports whether the API server needs the log directory under its own user. Otherwise
// the kubelet creates it, which the sandboxed timer that follows a configuration change could not.
func (t *Task) preparesLogDir() bool { return t.Accounts != nil && profile.UsesLogDir(t.Cluster) }

func (t *Task) logDirReady(ctx context.Context) (bool, error) {
	if !t.preparesLogDir() {
		return true, nil
	}
	info, err := t.Host.Stat(ctx, profile.LogDir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	account, err := t.Accounts.Find(ctx, roster.APIServer)
	return account != nil && info.Owner.User == account.User, err
}

func (t *Task) makeLogDir(ctx context.Context) error {
	if !t.preparesLogDir() {
		return nil
	}
	err := errors.Join(t.Host.Mkdir(ctx, path.Dir(profile.LogDir), 0o755), t.Host.Mkdir(ctx, profile.LogDir, 0o700))
	if err != nil {
		return err
	}
	account, err := t.Accounts.Give(ctx, roster.APIServer)
	if err != nil {
		return err
	}
	return t.Host.ChownTree(ctx, profile.LogDir, host.Owner{User: account.User, Group: account.Group})
}
