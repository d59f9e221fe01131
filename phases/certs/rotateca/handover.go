package rotateca

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

// handover carries the new private keys through the cluster. It is sealed with a secret that the
// user carries, because all that the hosts share already may have leaked.
type handover struct {
	Plan string         `json:"plan"` // authenticates the public part
	Keys map[Key][]byte `json:"keys"`
}

func parseSecret(secret config.Secret) ([certs.CertificateKeySize]byte, error) {
	key, err := certs.ParseCertificateKey(secret.Reveal())
	if err != nil {
		return key, faults.CodeUsage.Fault("the key of the rotation is not valid", err,
			"use "+nodefiles.RotationKey+" of the control plane on which the rotation began", "or, to begin one: hactl certs certificate-key")
	}
	return key, nil
}

func seal(secret config.Secret, h handover) (string, error) {
	key, keyErr := parseSecret(secret)
	plain, err := json.Marshal(h)
	if err := cmp.Or(keyErr, err); err != nil {
		return "", err
	}
	sealed, err := certs.Seal(key, plain)
	return base64.StdEncoding.EncodeToString(sealed), err
}

func (t *Task) saveSecret(ctx context.Context) error {
	return t.Host.WriteFile(ctx, t.file(nodefiles.RotationKey), []byte(t.Secret.Reveal()+"\n"), 0o600)
}

func (t *Task) unseal(ctx context.Context) (h handover, err error) {
	file := t.file(nodefiles.RotationKey)
	fixes := []string{"copy " + file + " from the control plane on which the rotation began", "or pass its content: --key-file -"}
	data, _ := t.Host.ReadHead(ctx, file, 1<<10)
	if t.Secret = cmp.Or(t.Secret, config.Secret(strings.TrimSpace(textfile.Line(data)))); t.Secret == "" {
		return h, faults.CodeUsage.Fault("this host needs the key of the rotation", nil, fixes...)
	}
	key, err := parseSecret(t.Secret)
	if err != nil {
		return h, err
	}
	sealed, _ := base64.StdEncoding.DecodeString(t.record.Data[keysField])
	plain, err := certs.Open(key, sealed)
	if err != nil || json.Unmarshal(plain, &h) != nil || h.Plan != t.plan.id {
		return h, faults.CodeUnsafe.Fault("the key does not open this rotation",
			errors.New("it is another key, or the cluster's record was changed"), fixes...)
	}
	return h, nil
}

func newSecrets() *secrets {
	return &secrets{Keys: map[Key][2][]byte{}, Leaves: map[string]Credential{}, Requests: map[string][]byte{}}
}

// adopt prepares the state for a rotation that this host has not seen yet.
func (t *Task) adopt(ctx context.Context) (err error) {
	t.state = localState{Data: t.record.Data, Secrets: newSecrets(), EarlierCAs: t.state.clusterCAs()}
	switch fit, _ := t.filesFit(ctx); {
	case fit && t.stage() == withdraw:
		return nil // nothing to undo, and the secret may be lost
	case fit && t.stage() == finish && t.Plane != nil && t.hasNewKeys(ctx):
		t.state.Stage = finish // it has joined while the record was lost
		return nil
	}
	var h handover
	needsKeys := !t.isWorker()
	if needsKeys {
		if h, err = t.unseal(ctx); err != nil {
			return err
		}
	}
	for _, c := range t.plan.changes {
		if t.layout.anchors[c.Key] == "" {
			continue
		}
		if err := t.checkFits(ctx, c); err != nil {
			return err
		}
		old := t.privatePEM(ctx, c, oldKey)
		t.state.Secrets.Keys[c.Key] = [2][]byte{old, h.Keys[c.Key]}
		for _, f := range t.layout.leaves {
			if old == nil && needsKeys && c.Anchors[oldKey].issued(t.pair(ctx, f).Cert) {
				t.state.Secrets.Leaves[f.Cert] = t.readCredential(ctx, f)
			}
		}
	}
	return nil
}

func (t *Task) hasNewKeys(ctx context.Context) bool {
	return !slices.ContainsFunc(t.plan.changes, func(c change) bool {
		return !slices.ContainsFunc(t.anchorsOf(ctx, c.Key), c.Anchors[newKey].sameKey)
	})
}

// checkFits refuses a change that does not start from this host's key, or cannot serve the host.
func (t *Task) checkFits(ctx context.Context, c change) error {
	trusted := t.anchorsOf(ctx, c.Key)
	if t.Plane != nil {
		current, err := t.current(ctx, c.Key)
		if err != nil {
			return err
		}
		trusted = []anchor{current}
	}
	from := oldKey
	if t.isWorker() && t.stage() == finish { // it has just joined
		from = newKey
	}
	if !slices.ContainsFunc(trusted, c.Anchors[from].sameKey) {
		return faults.CodeUnsafe.Fault(fmt.Sprintf("%s has another %s than the one that is being rotated", t.Name, c.Key), nil,
			"compare "+t.layout.anchors[c.Key]+" with that of a control plane")
	}
	if ca := c.Anchors[newKey].cert; ca != nil && t.stage() != withdraw {
		if problems := certs.VerifyAuthority(certs.Pair{Cert: ca}, t.Now(), t.issuedBy(ctx, c.Anchors[oldKey])...); len(problems) > 0 {
			return faults.CodeUnsafe.Fault(fmt.Sprintf("the new %s cannot sign the certificates of %s", c.Key, t.Name), problems,
				"check the clock: date -u", "or give up, on a control plane: "+Rollback.command())
		}
	}
	return nil
}
