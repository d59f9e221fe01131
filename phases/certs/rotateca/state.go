package rotateca

import (
	"context"
	"crypto"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

// localState is what a host keeps of a rotation. It stays afterwards, without Secrets.
type localState struct {
	// Data is that of the cluster's record.
	Data  map[string]string `json:"data"`
	Stage stage             `json:"stage"`
	// Written is when the files last changed: processes that are older must restart.
	Written time.Time `json:"written,omitzero"`
	// Redo holds files while they are replaced. Without it, a power cut could separate a key from
	// its certificate, and leave no API server to ask for the stage.
	Redo []redo `json:"redo,omitempty"`
	// Remount are replaced files that other pods may still have mounted.
	Remount []string `json:"remount,omitempty"`
	// Retired holds a credential of each distrusted key, which all servers must refuse.
	Retired map[Key]Credential `json:"retired,omitempty"`
	Secrets *secrets           `json:"secrets,omitempty"`
	// EarlierCAs has the hashes of the cluster's CAs in the rotations before this one.
	EarlierCAs []string `json:"earlierCAs,omitempty"`
}

// secrets are PEM data.
type secrets struct {
	// Keys has the private keys that the host knows, by side.
	Keys map[Key][2][]byte `json:"keys"`
	// Leaves has the previous certificates with their keys, by file, if the old CA's key is elsewhere.
	Leaves map[string]Credential `json:"leaves"`
	// Requests has the keys of open signing requests, by file.
	Requests map[string][]byte `json:"requests"`
}

type redo struct {
	Path string `json:"path"`
	Data []byte `json:"data"`
	// Replaces is the hash of the previous content. Any other is newer, or from a restore.
	Replaces string `json:"replaces"`
}

func digest(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

func (s localState) unfinished() bool { return s.Secrets != nil }

func (t *Task) readState(ctx context.Context) error {
	file := t.file(state.RotationName)
	data, err := nodefiles.ReadIfExists(ctx, t.Host, file)
	if err == nil && data != nil {
		err = json.Unmarshal(data, &t.state)
	}
	if err != nil {
		return faults.CodeFailed.Fault(file+" cannot be read", err, "run this as root", "if the file was edited, undo that")
	}
	return nil
}

// Local is what a host's own files say of a rotation.
type Local struct {
	// Command continues it. It is "" unless the host is in the middle of one.
	Command string
}

// ReadLocal reads the state in a certificates directory. It needs no cluster.
func ReadLocal(ctx context.Context, h host.Host, certDir string) (Local, error) {
	t := &Task{Host: h, CertDir: certDir}
	if err := t.readState(ctx); err != nil || !t.state.unfinished() {
		return Local{}, err
	}
	return Local{Command: t.state.Stage.goal().command()}, nil
}

func (t *Task) saveState(ctx context.Context) error {
	data, err := json.Marshal(t.state)
	if err != nil {
		return err
	}
	return t.Host.WriteFile(ctx, t.file(state.RotationName), data, 0o600)
}

// replay writes the files of Redo.
func (t *Task) replay(ctx context.Context) error {
	if len(t.state.Redo) == 0 {
		return nil
	}
	var files []host.Content
	for _, r := range t.state.Redo {
		data, err := nodefiles.ReadIfExists(ctx, t.Host, r.Path)
		if err != nil {
			return err
		}
		if digest(data) == r.Replaces {
			files = append(files, host.Content{Path: r.Path, Data: r.Data})
		}
		t.state.Remount = append(t.state.Remount, r.Path)
	}
	if err := t.Host.ReplaceFiles(ctx, files...); err != nil {
		return fmt.Errorf("replace keys and certificates: %w", err)
	}
	t.state.Redo, t.state.Written = nil, t.Now()
	return t.saveState(ctx)
}

// privatePEM returns one side's private key, nil if the host does not have it.
func (t *Task) privatePEM(ctx context.Context, c change, s side) []byte {
	var candidates [][]byte
	if t.state.Secrets != nil {
		candidates = append(candidates, t.state.Secrets.Keys[c.Key][s])
	}
	for _, file := range t.layout.keys {
		data, _ := t.Host.ReadFile(ctx, file)
		candidates = append(candidates, data)
	}
	for _, data := range candidates {
		if key, err := certs.ParseKey(data); err == nil && certs.SamePublicKey(key.Public(), c.Anchors[s].public) {
			return data
		}
	}
	return nil
}

// private is privatePEM, decoded.
func (t *Task) private(ctx context.Context, c change, s side) crypto.Signer {
	key, _ := certs.ParseKey(t.privatePEM(ctx, c, s))
	return key
}
