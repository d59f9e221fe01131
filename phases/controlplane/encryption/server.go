package encryption

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// node is what the files of a control plane say.
type node struct {
	pod  *corev1.Pod
	mode atrest.Mode
	ring atrest.Keyring
}

func (t *Task) readNode(ctx context.Context) (n node, err error) {
	if err := nodefiles.CheckManifests(ctx, t.Host, roster.APIServer); err != nil {
		return n, err
	}
	if n.pod, err = staticpod.Read(ctx, t.Host, config.ManifestsDir, roster.APIServer); err != nil {
		return n, err
	}
	mode, file := atrest.OfPod(n.pod)
	if mode != atrest.Disabled && file != t.File {
		return n, CustomFault("the API server of " + t.Node)
	}
	if seen, mounted := staticpod.HostPath(n.pod, t.File); !mounted || seen != t.File {
		return n, faults.CodeUnsafe.Fault("the API server of "+t.Node+" does not mount "+path.Dir(t.File)+", where its keys belong", nil,
			"see what was changed in its manifest: hactl diff")
	}
	n.mode = mode
	n.ring, err = atrest.Read(ctx, t.Host, t.File)
	return n, err
}

// plan returns what this node has, and what it must have in the stage.
func (t *Task) plan(ctx context.Context) (have, want node, err error) {
	if have, err = t.readNode(ctx); err != nil {
		return have, want, err
	}
	to := t.to()
	want = node{mode: atrest.Enabled, ring: atrest.Keyring{Write: to, Keys: maps.Clone(have.ring.Keys)}}
	if !want.ring.Reads(to) {
		if want.ring.Keys[to], err = t.receive(ctx); err != nil {
			return have, want, err
		}
	}
	switch t.Record.Stage {
	case stageRead:
		want.ring.Write = have.ring.Write
	case stageDrop:
		maps.DeleteFunc(want.ring.Keys, func(name string, _ atrest.Key) bool { return name != to })
	}
	if to == atrest.Plain && (t.Record.Stage == stageDrop || have.mode == atrest.Disabled) {
		want.mode = atrest.Disabled
	}
	return have, want, nil
}

func observeServer(ctx context.Context, t *Task) (workflow.State, error) {
	have, want, err := t.plan(ctx)
	if err != nil {
		return workflow.Missing, err
	}
	t.pending, err = t.Store().Pending(ctx, t.Record)
	return workflow.DoneIf(!slices.Contains(t.pending, t.Node) && have.mode == want.mode && have.ring.Equal(want.ring), err)
}

// applyServer acknowledges the stage only after a restart that followed the write of the file.
// So no clock has to tell which keys the running API server has.
func applyServer(ctx context.Context, t *Task) error {
	have, want, err := t.plan(ctx)
	if err != nil {
		return err
	}
	if err := t.Restarter.Check(ctx, roster.APIServer); err != nil {
		return err
	}
	if err := t.withdraw(ctx, t.Node); err != nil {
		return err
	}
	if t.Record.Stage == stageDrop {
		if err := t.retire(ctx, have.ring); err != nil {
			return err
		}
	}
	// The file must exist for as long as a manifest with the flag can come back.
	unused := want.mode == atrest.Disabled && len(want.ring.Keys) == 0
	if !unused {
		err = t.writeKeys(ctx, have.pod, want.ring)
	}
	if err == nil {
		err = t.reload(ctx, have, want.mode)
	}
	if err == nil && unused {
		err = t.Host.Remove(ctx, t.File)
	}
	if err != nil {
		return err
	}
	return t.Store().Acknowledge(ctx, t.Record, t.Node)
}

// withdraw makes a node repeat the stage.
func (t *Task) withdraw(ctx context.Context, node string) error {
	return t.Store().Update(ctx, t.Record, func(r *rotation.Record) { delete(r.Done, node) })
}

// retire makes sure that the datastore needs none of the old keys, and adds them to the history.
func (t *Task) retire(ctx context.Context, ring atrest.Keyring) error {
	if err := rewriteSecrets(ctx, t); err != nil || len(ring.Keys) == 0 {
		return err
	}
	return t.addToHistory(ctx, ring)
}

func (t *Task) historyFile() string { return path.Join(path.Dir(t.File), atrest.HistoryName) }

func (t *Task) addToHistory(ctx context.Context, ring atrest.Keyring) error {
	history, err := atrest.Read(ctx, t.Host, t.historyFile())
	if err != nil {
		return err
	}
	maps.Copy(history.Keys, ring.Keys)
	history.Write = ring.Write
	return t.Host.WriteFile(ctx, t.historyFile(), history.Encode(), 0o600)
}

// writeKeys writes the key file for the user that the API server runs as.
func (t *Task) writeKeys(ctx context.Context, pod *corev1.Pod, ring atrest.Keyring) error {
	err := t.Host.ReplaceFiles(ctx, host.Content{Path: t.File, Data: ring.Encode()})
	if errors.Is(err, fs.ErrNotExist) {
		err = t.Host.WriteFile(ctx, t.File, ring.Encode(), 0o600)
	}
	if s := pod.Spec.SecurityContext; err == nil && s != nil && s.RunAsUser != nil {
		err = t.Host.Chown(ctx, t.File, host.Owner{User: *s.RunAsUser, Group: ptr.Deref(s.RunAsGroup, 0)}, 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the encryption keys: %w", err)
	}
	if !nodefiles.Any(ctx, t.Host, t.historyFile()) {
		return nil
	}
	return t.addToHistory(ctx, ring) // a restore copies it over the key file
}

// reload has the API server start with the key file, or without. All else in its manifest stays.
func (t *Task) reload(ctx context.Context, have node, mode atrest.Mode) error {
	if have.mode != mode || restart.Interrupted(ctx, t.Host, roster.APIServer) {
		if have.mode != mode {
			setFlag(staticpod.Main(have.pod), mode, t.File)
		}
		manifest, err := yaml.Marshal(have.pod)
		if err != nil {
			return err
		}
		if err := t.Restarter.Swap(ctx, map[string][]byte{roster.APIServer: manifest}); err != nil {
			return err
		}
	}
	if have.mode != mode || mode == atrest.Disabled {
		return nil
	}
	return t.Restarter.Restart(ctx, roster.APIServer)
}

func setFlag(c *corev1.Container, mode atrest.Mode, file string) {
	const flag = "--" + atrest.Flag
	ours := func(word string) bool { return strings.HasPrefix(word+"=", flag+"=") || word == file }
	c.Command, c.Args = slices.DeleteFunc(c.Command, ours), slices.DeleteFunc(c.Args, ours)
	if mode == atrest.Enabled {
		c.Command = append(c.Command, flag+"="+file)
	}
}
