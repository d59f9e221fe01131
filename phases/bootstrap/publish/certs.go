package publish

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	bootstrap "k8s.io/cluster-bootstrap/token/api"
	"k8s.io/cluster-bootstrap/token/util"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates"
)

const (
	certsRole = "kubeadm:kubeadm-certs"
	// lifetime is that of uploaded certificates without Task.Owner.
	lifetime = 2 * time.Hour
	// ownerDescription is the description of the bootstrap token with which the
	// certificates are deleted (kubeadm v1.37, phases/copycerts/copycerts.go).
	ownerDescription = "Proxy for managing TTL for the " + templates.CertsSecret + " secret"
)

// CertsPhase is phase upload-certs. It uploads the certificates that all
// control-plane nodes share, encrypted with a key that only the user has.
func CertsPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "upload-certs",
		Title: "upload the shared certificates, encrypted",
		Flags: []string{"kubeconfig", "upload-certs", "certificate-key", "certificate-key-file", "skip-certificate-key-print"},
		Reads: []string{
			path.Join(config.DefaultCertsDir, "{ca,front-proxy-ca,etcd/ca}.{crt,key}"),
			path.Join(config.DefaultCertsDir, "sa.{pub,key}"),
		},
		Writes: []string{
			"Secret kube-system/" + templates.CertsSecret,
			"Secret kube-system/bootstrap-token-… with which it is deleted",
			"Role and RoleBinding kube-system/" + certsRole,
		},
		Skip: func(t *Task) string {
			if t.Upload {
				return ""
			}
			return "--upload-certs is not set, so the certificates stay on this node"
		},
		Observe: observeCerts,
		Apply:   applyCerts,
	}
}

func observeCerts(ctx context.Context, t *Task) (workflow.State, error) {
	files, err := t.files(ctx)
	if err != nil || t.Key == "" {
		return workflow.Missing, err
	}
	key, err := t.key(makeKey)
	if err != nil {
		return workflow.Missing, err
	}
	live := secret(templates.CertsSecret)
	found, err := t.find(ctx, live)
	if err != nil || !found || !opensTo(live.Data, key, files) {
		return workflow.Missing, err
	}
	owner, err := t.ownerOf(ctx, live)
	if err != nil || !t.lastsEnough(owner) || live.Annotations[templates.KeyFingerprintAnnotation] != certs.Fingerprint(key) {
		return workflow.Missing, err
	}
	same, err := kube.MatchAll(ctx, t.API, t.Limit, certsAccess()...)
	if err != nil || !same {
		return workflow.Missing, err
	}
	t.Expires = expiration(owner)
	return workflow.Done, nil
}

func applyCerts(ctx context.Context, t *Task) error {
	files, err := t.files(ctx)
	if err != nil {
		return err
	}
	if t.Key == "" {
		t.Key = config.Secret(certs.NewCertificateKey())
	}
	key, err := t.key(makeKey)
	if err != nil {
		return err
	}
	sealed := secret(templates.CertsSecret)
	sealed.Data = map[string][]byte{}
	for name, plain := range files {
		if sealed.Data[name], err = seal(key, plain); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	owner := t.Owner.DeepCopy()
	if owner == nil {
		if owner, err = newOwner(t.Now().Add(lifetime)); err != nil {
			return err
		}
	}
	t.Expires = expiration(owner)
	if err := kube.PutAll(ctx, t.API, t.Limit, append(certsAccess(), owner)...); err != nil {
		return explain(err)
	}
	// The reference needs the UID, which only the API server knows.
	if _, err := t.find(ctx, owner); err != nil {
		return err
	}
	sealed.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(owner, corev1.SchemeGroupVersion.WithKind("Secret"))}
	if sealed.Annotations, err = t.annotations(ctx, key); err != nil {
		return err
	}
	// Not Put: the API server would refuse a second controller in
	// ownerReferences, in addition to the one of an upload by kubeadm.
	return explain(kube.Replace(ctx, t.API, t.Limit, sealed))
}

// annotations returns the annotations of the Secret, which describe this upload and
// earlier ones.
func (t *Task) annotations(ctx context.Context, key [certs.CertificateKeySize]byte) (map[string]string, error) {
	live := secret(templates.CertsSecret)
	if _, err := t.find(ctx, live); err != nil {
		return nil, err
	}
	notes := map[string]string{templates.KeyFingerprintAnnotation: certs.Fingerprint(key)}
	if !t.Expires.IsZero() {
		notes[templates.ExpiresAnnotation] = t.Expires.Format(time.RFC3339)
	}
	if earlier := earlierKeys(live, certs.Fingerprint(key)); earlier != "" {
		notes[earlierAnnotation] = earlier
	}
	return notes, nil
}

// files reads what is uploaded, by its keys in the Secret. A missing file is a
// *faults.Fault.
func (t *Task) files(ctx context.Context) (map[string][]byte, error) {
	files, missing, err := t.read(ctx, append(templates.SharedFiles(t.Cluster), templates.KubeadmFiles(t.Cluster)...))
	if err == nil && len(missing) > 0 {
		err = t.absent(missing[0])
	}
	return files, err
}

// onDisk reads the shared files that exist, by their keys in the Secret, and
// lists those that do not.
func (t *Task) onDisk(ctx context.Context) (files map[string][]byte, missing []templates.SharedFile, err error) {
	return t.read(ctx, templates.SharedFiles(t.Cluster))
}

func (t *Task) read(ctx context.Context, list []templates.SharedFile) (files map[string][]byte, missing []templates.SharedFile, err error) {
	files = map[string][]byte{}
	for _, f := range list {
		if f.Path == "" {
			files[f.Key] = []byte{} // a joining kubeadm requires the entry
			continue
		}
		data, err := t.Host.ReadFile(ctx, f.Path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			missing = append(missing, f)
		case err != nil:
			return nil, nil, err
		default:
			files[f.Key] = data
		}
	}
	return files, missing, nil
}

// absent returns the fault for a missing file. A CA without its key is external.
func (t *Task) absent(f templates.SharedFile) error {
	fault := &faults.Fault{
		What:  "the certificates cannot be uploaded: " + f.Path + " does not exist",
		Fixes: faults.Words("make it with: hactl init phase certs all"),
	}
	switch {
	case f.Key == "ca.key" || f.Key == "front-proxy-ca.key":
		fault.What = "the certificates cannot be uploaded: " + f.Path + " is not on this node, so this CA is external"
		fault.Fixes = faults.Words(
			"omit --upload-certs and copy the certificates from that CA to each control-plane node",
			"or put "+f.Path+" here and run the same command again",
		)
		fault.Exit = faults.CodeUsage
	case t.Cluster.ForeignEtcd() != nil && path.Dir(f.Path) != t.Cluster.CertificatesDir:
		fault.Fixes = faults.Words("copy it from a node of the external etcd cluster and run the same command again")
	}
	return fault
}

// key parses the certificate key; fix says where to get one.
func (t *Task) key(fix string) ([certs.CertificateKeySize]byte, error) {
	key, err := certs.ParseCertificateKey(t.Key.Reveal())
	if err != nil {
		return key, &faults.Fault{
			What:  "the certificate key cannot be used",
			Why:   err,
			Fixes: faults.Words(fix),
			Exit:  faults.CodeUsage,
		}
	}
	return key, nil
}

// find gets a Secret and says whether it exists.
func (t *Task) find(ctx context.Context, s *corev1.Secret) (bool, error) {
	err := kube.Retry(ctx, t.API, t.Limit, "Secret kube-system/"+s.Name, func(ctx context.Context) error {
		return t.API.Get(ctx, s)
	})
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil, explain(err)
}

// ownerOf returns the token that owns the certificates, nil if there is none.
func (t *Task) ownerOf(ctx context.Context, live *corev1.Secret) (*corev1.Secret, error) {
	ref := metav1.GetControllerOf(live)
	if ref == nil {
		return nil, nil
	}
	owner := secret(ref.Name)
	found, err := t.find(ctx, owner)
	if err != nil || !found || owner.UID != ref.UID {
		return nil, err
	}
	return owner, nil
}

// lastsEnough reports whether certificates with this owner count as uploaded: more
// than half of the lifetime that a new upload would have remains.
func (t *Task) lastsEnough(owner *corev1.Secret) bool {
	if owner == nil || t.Owner != nil && t.Owner.Name != owner.Name {
		return false
	}
	ends, wanted := expiration(owner), t.Now().Add(lifetime)
	if t.Owner != nil {
		wanted = expiration(t.Owner)
	}
	if ends.IsZero() || wanted.IsZero() {
		return ends.Equal(wanted)
	}
	return ends.Sub(t.Now()) > wanted.Sub(t.Now())/2
}

// expiration returns when a bootstrap token expires, zero if it never does.
func expiration(token *corev1.Secret) time.Time {
	ends, err := time.Parse(time.RFC3339, string(token.Data[bootstrap.BootstrapTokenExpirationKey]))
	if err != nil {
		return time.Time{}
	}
	return ends
}

// newOwner returns a bootstrap token without usages. When the token cleaner deletes
// it, the garbage collector deletes the certificates.
func newOwner(expires time.Time) (*corev1.Secret, error) {
	token, err := util.GenerateBootstrapToken()
	if err != nil {
		return nil, fmt.Errorf("generate a token: %w", err)
	}
	parts := util.BootstrapTokenRegexp.FindStringSubmatch(token)
	owner := secret(util.BootstrapTokenSecretName(parts[1]))
	owner.Type = bootstrap.SecretTypeBootstrapToken
	owner.Data = map[string][]byte{
		bootstrap.BootstrapTokenIDKey:          []byte(parts[1]),
		bootstrap.BootstrapTokenSecretKey:      []byte(parts[2]),
		bootstrap.BootstrapTokenDescriptionKey: []byte(ownerDescription),
		bootstrap.BootstrapTokenExpirationKey:  []byte(expires.UTC().Format(time.RFC3339)),
	}
	return owner, nil
}

// certsAccess allows joining nodes to read the Secret.
func certsAccess() []kube.Object {
	role, binding := templates.Reader{
		Name: certsRole, Namespace: metav1.NamespaceSystem, Resource: "secrets", Object: templates.CertsSecret,
	}.Grant(templates.Group(config.NodeGroup))
	return []kube.Object{role, binding}
}

func secret(name string) *corev1.Secret {
	return &corev1.Secret{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: name},
		Type:       corev1.SecretTypeOpaque,
	}
}

func seal(key [certs.CertificateKeySize]byte, plain []byte) ([]byte, error) {
	if len(plain) == 0 {
		return []byte{}, nil
	}
	return certs.Seal(key, plain)
}

// opensTo says whether the encrypted values are exactly these files.
func opensTo(sealed map[string][]byte, key [certs.CertificateKeySize]byte, files map[string][]byte) bool {
	return maps.EqualFunc(sealed, files, func(value, want []byte) bool {
		if len(value) == 0 || len(want) == 0 {
			return len(value) == len(want)
		}
		plain, err := certs.Open(key, value)
		return err == nil && bytes.Equal(plain, want)
	})
}
