package publish

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/templates"
)

const (
	// earlierAnnotation lists the fingerprints of the keys of earlier uploads,
	// newest first. It is specific to hactl.
	earlierAnnotation = "hactl.io/earlier-key-fingerprints"
	earlierKept       = 8
	// checkLimit is how long an API server may take to answer CheckKey.
	checkLimit = 10 * time.Second

	uploadAgain = "upload the certificates again, on a control-plane node: hactl init phase upload-certs --upload-certs"
	makeKey     = "generate one with: hactl certs certificate-key"
	getKey      = "get the whole command, with a new key, on a control-plane node with: hactl token create --control-plane"
	takeKey     = "then join with the key that it prints: --certificate-key"
)

// The reasons why a certificate key cannot be used.
var (
	// errNotUploaded says that no certificates are in the cluster.
	errNotUploaded = errors.New("no certificates are uploaded")
	// errExpired says that the uploaded certificates have expired.
	errExpired = errors.New("uploaded certificates expire after two hours")
	// errSuperseded says that the key belongs to an earlier upload.
	errSuperseded = errors.New("the key belongs to an earlier upload, which was replaced by a later one")
	// errTampered says that the uploaded certificates are inconsistent or damaged.
	errTampered = errors.New("the uploaded certificates were changed")
)

// CheckKey checks whether a node can join as a control plane with the key. It
// changes nothing. The error is a *faults.Fault that wraps errNotUploaded,
// errExpired, errSuperseded, certs.ErrWrongKey, errTampered or a
// *certs.CertificateKeyError, or an error of the API. Uploads by kubeadm do not
// record earlier keys; a key that does not fit them gives certs.ErrWrongKey.
func CheckKey(ctx context.Context, api kube.API, key config.Secret, now time.Time) error {
	_, err := openShared(ctx, api, checkLimit, key, now)
	return err
}

// openShared returns the decrypted files, by their keys in the Secret. It retries until limit
// has passed.
func openShared(ctx context.Context, api kube.API, limit time.Duration, text config.Secret, now time.Time) (map[string][]byte, error) {
	key, err := (&Task{Key: text}).key(getKey)
	if err != nil {
		return nil, err
	}
	s, err := findShared(ctx, api, limit)
	if err != nil {
		return nil, err
	}
	if end, err := time.Parse(time.RFC3339, s.Annotations[templates.ExpiresAnnotation]); err == nil && now.After(end) {
		return nil, badKey(fmt.Sprintf("the uploaded certificates expired at %s", end.UTC().Format(time.RFC3339)), errExpired)
	}
	files := map[string][]byte{}
	var closed []string
	for _, name := range slices.Sorted(maps.Keys(s.Data)) {
		files[name] = []byte{} // the cluster does not have the file
		if sealed := s.Data[name]; len(sealed) > 0 {
			plain, err := certs.Open(key, sealed)
			if err != nil {
				closed = append(closed, name)
			}
			files[name] = plain
		}
	}
	if len(closed) > 0 {
		return nil, notOpened(s, certs.Fingerprint(key), closed)
	}
	return files, nil
}

// findShared gets the Secret. The right to read it is missing too if it was never
// uploaded.
func findShared(ctx context.Context, api kube.API, limit time.Duration) (*corev1.Secret, error) {
	s := secret(templates.CertsSecret)
	err := kube.Retry(ctx, api, limit, "Secret kube-system/"+s.Name, func(ctx context.Context) error {
		err := api.Get(ctx, s)
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
			return errNotUploaded
		}
		return err
	})
	switch {
	case errors.Is(err, errNotUploaded), err == nil && len(s.Data) == 0:
		return nil, badKey("the cluster has no uploaded certificates: they expired, which takes two hours, or were never uploaded", errNotUploaded)
	case err != nil:
		return nil, explainReader(err)
	}
	return s, nil
}

// notOpened returns the fault for a key that does not open all entries.
func notOpened(s *corev1.Secret, fingerprint string, closed []string) error {
	current := s.Annotations[templates.KeyFingerprintAnnotation]
	earlier := strings.Split(s.Annotations[earlierAnnotation], ",")
	switch {
	case current == fingerprint || len(closed) < filled(s):
		return tampered("%s in Secret kube-system/%s is not what was uploaded", strings.Join(closed, ", "), s.Name)
	case current == "":
		return badKey("the certificate key does not open the uploaded certificates: it is wrong, or belongs to an earlier upload", certs.ErrWrongKey)
	case slices.Contains(earlier, fingerprint):
		return badKey("the certificate key belongs to an earlier upload; the certificates were uploaded again with a different key", errSuperseded,
			"use the key that the newest upload printed")
	}
	return badKey("the certificate key is wrong", certs.ErrWrongKey,
		fmt.Sprintf("check it for typing errors: the key of the upload has the fingerprint %s, this one %s", current, fingerprint))
}

// filled counts the entries that are not empty.
func filled(s *corev1.Secret) int {
	n := 0
	for _, v := range s.Data {
		if len(v) > 0 {
			n++
		}
	}
	return n
}

func badKey(what string, why error, fixes ...string) error {
	return &faults.Fault{What: what, Why: why, Fixes: faults.Words(append(fixes, uploadAgain, takeKey)...)}
}

func tampered(format string, args ...any) error {
	return &faults.Fault{
		What: "the uploaded certificates cannot be trusted", Why: fmt.Errorf("%w: "+format, append([]any{errTampered}, args...)...),
		Fixes: faults.Words("find out who changed the Secret", uploadAgain, takeKey),
		Exit:  faults.CodeUnsafe,
	}
}

// earlierKeys returns the annotation for an upload with this key: the fingerprints
// of the live Secret and of those before it.
func earlierKeys(live *corev1.Secret, fingerprint string) string {
	list := []string{live.Annotations[templates.KeyFingerprintAnnotation]}
	list = append(list, strings.Split(live.Annotations[earlierAnnotation], ",")...)
	list = slices.DeleteFunc(list, func(f string) bool { return f == "" || f == fingerprint })
	return strings.Join(list[:min(len(list), earlierKept)], ",")
}

// CheckShared returns a fault unless the certificates in the cluster were uploaded with
// the key that is derived from its shared secret, and have this CA. So nobody who has
// only a token can pass for the cluster. It returns the CAs that were uploaded, in PEM: someone
// with a token can put another one next to them. It changes nothing, and retries until limit has
// passed.
func CheckShared(ctx context.Context, api kube.API, limit time.Duration, key config.Secret, ca []byte, now time.Time) ([]byte, error) {
	files, err := openShared(ctx, api, limit, key, now)
	if err == nil {
		if err = (&Task{CA: ca}).trusted(files["ca.crt"]); err == nil {
			return files["ca.crt"], nil
		}
		return nil, faults.CodeUnsafe.Fault("the cluster that answers has not the CA that was uploaded with the shared secret", err,
			"someone who has a token may pass for the cluster: check where the endpoint leads",
			"if the cluster has another CA now, on a control-plane node: hactl token rotate --shared --shared-secret-file FILE")
	}
	for _, known := range []error{errNotUploaded, errExpired, errSuperseded, certs.ErrWrongKey} {
		if errors.Is(err, known) {
			return nil, faults.CodeFailed.Fault("the shared secret does not open the certificates in the cluster",
				errors.New("they were deleted, or uploaded again with another key, such as by hactl token create --control-plane"),
				"upload them with the shared secret, on a control-plane node: hactl token rotate --shared --shared-secret-file FILE")
		}
	}
	return nil, err
}
