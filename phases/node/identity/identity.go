// Package identity is the phase family of node identity. Each machine keeps a key, and its
// Node has the fingerprint of it, so that another machine does not take over the name by
// mistake. With config.IdentityStrict, the control planes approve the certificate of a
// kubelet only if its name is new or the request is signed with that key, so that a
// bootstrap token does not suffice for it either.
package identity

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	keyFile = nodefiles.IdentityDir + "/identity.key"
	// annotation of a Node has the fingerprint of its machine's key. It prevents mistakes;
	// the approver relies on its registry instead.
	annotation = "hactl.io/node-identity"
	// idLength is the number of characters of a fingerprint that --with-node-id appends.
	idLength = 8
)

// Key is the identity of a machine.
type Key struct {
	private ed25519.PrivateKey
	stored  bool
}

// Load returns the identity of this machine, or a new one, which KeepPhase stores.
func Load(ctx context.Context, files host.Files) (*Key, error) {
	data, err := files.ReadFile(ctx, keyFile)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // a user without rights can only run dry
		_, private, err := ed25519.GenerateKey(rand.Reader)
		return &Key{private: private}, err
	}
	if err != nil {
		return nil, fmt.Errorf("read the identity of this machine: %w", err)
	}
	if block, _ := pem.Decode(data); block != nil {
		parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		if private, ok := parsed.(ed25519.PrivateKey); ok && err == nil {
			return &Key{private: private, stored: true}, nil
		}
	}
	return nil, faults.CodeFailed.Fault(keyFile+" is not the key of a node identity",
		errors.New("it was changed by hand or is damaged")).With(
		faults.Say("put it back from a backup"),
		faults.Here.Run("or remove it; then this machine counts as a new one", "hactl reset --forget-identity"))
}

func (k *Key) public() ed25519.PublicKey { return k.private.Public().(ed25519.PublicKey) }

func fingerprint(public []byte) string {
	sum := sha256.Sum256(public)
	return hex.EncodeToString(sum[:])
}

// ID is the short form of the identity, for names.
func (k *Key) ID() string { return fingerprint(k.public())[:idLength] }

// Owns reports whether the Node belongs to this machine. The error is a *faults.Fault if it
// belongs to another one. Neither is known of a Node without an identity, such as one that
// joined with kubeadm.
func (k *Key) Owns(n *corev1.Node) (bool, error) {
	switch n.Annotations[annotation] {
	case "":
		return false, nil
	case fingerprint(k.public()):
		return true, nil
	}
	why := "the identities of the two machines differ"
	if !k.stored {
		why = "this machine has no identity in " + nodefiles.IdentityDir + ": it is new, or its disk was replaced"
	}
	return false, taken(n.Name, n.CreationTimestamp.Time, errors.New(why))
}

// taken is the fault of a name that belongs to another machine.
func taken(name string, since time.Time, why error) error {
	what := "node " + name + " belongs to another machine"
	if !since.IsZero() {
		what += ", since " + since.UTC().Format("2006-01-02 15:04 MST")
	}
	return faults.CodePreflight.Fault(what, why).With(
		faults.OtherControlPlane.Run("if that machine is gone for good, or this is the same "+
			"one with a new disk, on a control-plane node",
			"hactl node remove "+name),
		faults.Say("to join next to it, under a name that no other machine has: --with-node-id"))
}

// Task is the input of the phases.
type Task struct {
	Host host.Host
	Key  *Key
	// Node is the name of this node.
	Node string
	// Strict says that the cluster has config.IdentityStrict.
	Strict bool
	// Serving says that the control planes approve the serving certificates of kubelets.
	Serving bool
	// Executable returns hactl's own path.
	Executable func() (string, error)
	// DryRun says that no kubelet is really started.
	DryRun bool

	// API is the cluster with the credentials of the kubelet. That of a dry run has the Node.
	API kube.API

	// What follows is for a node that joins with a token. Limit is how long its certificate
	// may take (timeouts.tlsBootstrap).
	Limit time.Duration
	Now   func() time.Time
	// Token is the cluster with the rights of the token.
	Token kube.API
	// Bootstrap is the kubeconfig with the token, nil if the node signs the certificate
	// itself. Server, if not empty, takes the place of the one in it.
	Bootstrap *api.Config
	Server    string
}

// KeepPhase stores the identity of this machine.
func KeepPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "node-identity", Title: "keep an identity of this machine", Writes: []string{keyFile}, Worker: true, Hidden: true,
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			return workflow.DoneIf(nodefiles.Any(ctx, t.Host, keyFile), nil)
		},
		Apply: func(ctx context.Context, t *Task) error {
			der, err := x509.MarshalPKCS8PrivateKey(t.Key.private)
			if err != nil {
				return err
			}
			err = t.Host.WriteFile(ctx, keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600)
			t.Key.stored = err == nil
			return err
		},
	}
}

// ForgetPhase removes the identity of this machine.
func ForgetPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "forget-identity", Title: "forget the identity of this machine", Writes: []string{nodefiles.IdentityDir + " (removed)"},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			return workflow.DoneIf(!nodefiles.Any(ctx, t.Host, nodefiles.IdentityDir), nil)
		},
		Apply: func(ctx context.Context, t *Task) error { return t.Host.RemoveAll(ctx, nodefiles.IdentityDir) },
	}
}
