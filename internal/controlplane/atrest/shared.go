package atrest

import (
	"context"
	"crypto"
	"errors"
	"io/fs"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/templates/staticpod"
)

// SecretName is the Secret in kube-system from which joining control planes get the key. It is
// sealed with the service account key, which they get with the certificates. An upload of the
// certificates cannot carry the key: it would be stale after a rotation, and no node can update it.
const SecretName = "hactl-encryption"

const (
	secretKey = "sealed"
)

// ErrNotShared means that the cluster has no copy of the key that this node can open.
var ErrNotShared = errors.New("the Secret kube-system/" + SecretName + " is missing, or was sealed with another service account key")

// Secret returns an empty object with the name of the shared copy.
func Secret() *corev1.Secret {
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: SecretName}}
}

// Fetch returns the shared key, or ErrNotShared.
func Fetch(ctx context.Context, api kube.API, serviceAccount crypto.Signer) (Key, error) {
	s := Secret()
	if err := kube.Patient(api, wait.Outage).Get(ctx, s); err != nil && !apierrors.IsNotFound(err) {
		return Key{}, err
	}
	outer, err := rotation.SharedKey(serviceAccount, []byte(SecretName))
	if err != nil {
		return Key{}, err
	}
	plain, err := certs.Open(outer, s.Data[secretKey])
	if err != nil || len(plain) != len(Key{}) {
		return Key{}, ErrNotShared
	}
	return Key(plain), nil
}

// Publish shares the key with which this node writes, unless that is done. It does nothing
// if hactl does not manage this node's keys. Call it after the service account key has changed.
func Publish(ctx context.Context, api kube.API, files host.Files) error {
	s, err := Unpublished(ctx, api, files)
	if err != nil || s == nil {
		return err
	}
	return kube.PutAll(ctx, api, wait.Outage, s)
}

// Unpublished returns what Publish would write, nil for nothing.
func Unpublished(ctx context.Context, api kube.API, files host.Files) (*corev1.Secret, error) {
	pod, err := staticpod.Read(ctx, files, config.ManifestsDir, roster.APIServer)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	mode, file := OfPod(pod)
	if mode != Enabled {
		return nil, nil
	}
	ring, err := Read(ctx, files, file)
	if errors.Is(err, ErrEdited) {
		return nil, nil
	}
	if err != nil || ring.Write == Plain {
		return nil, err
	}
	id, err := rotation.ReadIdentity(ctx, files)
	if err != nil {
		return nil, err
	}
	key := ring.Keys[ring.Write]
	if shared, err := Fetch(ctx, api, id.ServiceAccount); shared == key || err != nil && !errors.Is(err, ErrNotShared) {
		return nil, err
	}
	outer, err := rotation.SharedKey(id.ServiceAccount, []byte(SecretName))
	if err != nil {
		return nil, err
	}
	sealed, err := certs.Seal(outer, key[:])
	s := Secret()
	s.Data = map[string][]byte{secretKey: sealed}
	return s, err
}
