package rotation

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/kube"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func controlPlane(name string) *corev1.Node {
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{config.ControlPlaneRole: ""}}}
}

// lossy loses the answer to every other update.
type lossy struct {
	kube.API
	lost bool
}

func (l *lossy) Update(ctx context.Context, obj kube.Object) error {
	err := l.API.Update(ctx, obj)
	if l.lost = !l.lost; l.lost {
		return syscall.ECONNRESET
	}
	return err
}

func TestOrderOfStages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, s := t.Context(), Store{API: &lossy{API: kube.NewMemory()}, Limit: time.Minute}
		r := &Record{Kind: CA, Stages: []string{"one", "two"}}
		must(t, s.API.Create(ctx, controlPlane("a")), s.API.Create(ctx, controlPlane("b")), s.Begin(ctx, r), s.Acknowledge(ctx, r, "a"))
		for what, err := range map[string]error{
			"a second rotation": s.Begin(ctx, &Record{Stages: r.Stages}),
			"the next stage":    s.Advance(ctx, r),
			"a worker":          s.Acknowledge(ctx, r, "worker"),
		} {
			if err == nil {
				t.Errorf("%s is not refused", what)
			}
		}
		stale := *r
		must(t, s.Acknowledge(ctx, r, "b"), s.Advance(ctx, r))
		if err := s.Acknowledge(ctx, &stale, "a"); !errors.Is(err, errMoved) {
			t.Errorf("an earlier stage is acknowledged: %v", err)
		}
		must(t, s.Acknowledge(ctx, r, "a"), s.Acknowledge(ctx, r, "b"))
		must(t, s.API.Delete(ctx, controlPlane("b")), s.API.Create(ctx, controlPlane("b")))
		if p, err := s.Current(ctx); err != nil || p.Stage != "two" || !slices.Equal(p.Next, []string{"b"}) {
			t.Errorf("after a node was replaced: %+v, %v", p, err)
		}
		must(t, s.API.Delete(ctx, controlPlane("b")), s.Advance(ctx, r), s.Refuse(ctx, "an upgrade"), s.Begin(ctx, r))
	})
}

func newKey(t *testing.T, algorithm certs.Algorithm) crypto.Signer {
	key, err := certs.NewKey(algorithm)
	must(t, err)
	return key
}

func TestEnvelope(t *testing.T) {
	account, other := newKey(t, certs.ECDSAP256), newKey(t, certs.ECDSAP256)
	a, b := Identity{newKey(t, certs.RSA2048), account}, Identity{newKey(t, certs.ECDSAP256), account}
	e, err := a.Seal([]byte("key"), map[string]crypto.PublicKey{"a": a.Serving.Public(), "b": b.Serving.Public()})
	must(t, err)
	for _, id := range []Identity{a, b} {
		if plain, err := id.Open(e); string(plain) != "key" {
			t.Errorf("%T: got %q, %v", id.Serving, plain, err)
		}
	}
	for _, id := range []Identity{{other, account}, {b.Serving, other}} {
		if _, err := id.Open(e); !errors.Is(err, errNotAddressed) {
			t.Errorf("one of the two keys opens it: %v", err)
		}
	}
}

func TestOnlyAPIServersReceiveKeys(t *testing.T) {
	now, key := time.Now(), newKey(t, certs.ECDSAP256)
	ca, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: "kubernetes"}, key, now)
	must(t, err)
	for _, c := range []struct {
		subject, host string
		trusted       []byte
		accepted      bool
	}{
		{"kube-apiserver", config.ServerName, certs.EncodeCert(ca.Cert), true},
		{"kube-apiserver", config.ServerName, nil, false},
		{"system:node:worker", config.ServerName, certs.EncodeCert(ca.Cert), false},
		{"webhook", "example.com", certs.EncodeCert(ca.Cert), false},
	} {
		leaf := certs.Leaf{CommonName: c.subject, DNSNames: []string{c.host}, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
		pair, err := ca.Issue(leaf, key, now)
		must(t, err)
		if err := verifyServer([]*x509.Certificate{pair.Cert}, c.trusted, now); (err == nil) != c.accepted {
			t.Errorf("%s for %s: %v", c.subject, c.host, err)
		}
	}
}
