package rotateca

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// Probes log in as these two, which have no permissions.
const (
	probeUser    = "hactl:rotation-probe"
	probeAccount = "default" // in kube-public
)

// errNoKey says that this host cannot make a credential of a key.
var errNoKey = errors.New("this host does not have the key")

func (t *Task) readCredential(ctx context.Context, f keypair.Files) (c Credential) {
	c.Cert, _ = t.Host.ReadFile(ctx, f.Cert)
	c.Key, _ = t.Host.ReadFile(ctx, f.Key)
	return c
}

// credential returns something that one side of a key has signed.
func (t *Task) credential(ctx context.Context, c change, s side, validity time.Duration) (Credential, error) {
	signer := t.private(ctx, c, s)
	switch client := t.layout.etcdClient; {
	case signer != nil && c.Key == ServiceAccount:
		return t.token(ctx, signer, validity)
	case signer != nil:
		return t.certificate(ctx, c.Key, certs.Authority{Cert: c.Anchors[s].cert, Key: signer}, validity)
	case c.Anchors[s].issued(t.pair(ctx, client).Cert):
		return t.readCredential(ctx, client), nil
	case c.Key == EtcdCA && s == oldKey && t.state.Secrets != nil && t.state.Secrets.Leaves[client.Cert].Cert != nil:
		return t.state.Secrets.Leaves[client.Cert], nil
	}
	return Credential{}, fmt.Errorf("probe with the %s %s: %w", s, c.Key, errNoKey)
}

func (t *Task) certificate(ctx context.Context, k Key, ca certs.Authority, validity time.Duration) (c Credential, err error) {
	leaf := certs.Leaf{CommonName: probeUser, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, Validity: validity}
	if k == FrontProxyCA {
		leaf.CommonName = cmp.Or(t.firstOf("requestheader-allowed-names"), probeUser)
		c.Header = http.Header{t.firstOf("requestheader-username-headers"): {probeUser}}
	}
	key, encoded, err := keypair.NewKey(ctx, nil, certs.ECDSAP256)
	if err != nil {
		return c, err
	}
	pair, err := ca.Issue(leaf, key, t.Now())
	if err != nil {
		return c, err
	}
	// With its CA, it also passes where only the CA's issuer is trusted.
	c.Cert, c.Key = certs.EncodeCert(pair.Cert, ca.Cert), encoded
	return c, nil
}

// firstOf returns the first element of a list in a flag of the API server.
func (t *Task) firstOf(flag string) string {
	first, _, _ := strings.Cut(t.flag(apiServer, flag), ",")
	return first
}

// token signs what an API server would (kubernetes v1.37, pkg/serviceaccount/claims.go).
func (t *Task) token(ctx context.Context, key crypto.Signer, validity time.Duration) (Credential, error) {
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespacePublic, Name: probeAccount}}
	get := func(ctx context.Context) error { return t.api.Get(ctx, account) }
	if err := retry(ctx, wait.Outage, kube.Title(account)+" exists", get); err != nil {
		return Credential{}, err
	}
	var method jwt.SigningMethod = jwt.SigningMethodRS256
	if k, ok := key.(*ecdsa.PrivateKey); ok {
		method = cmp.Or(jwt.GetSigningMethod(fmt.Sprint("ES", k.Params().BitSize)), jwt.SigningMethod(jwt.SigningMethodES512))
	}
	issuer := t.flag(apiServer, "service-account-issuer")
	token, err := jwt.NewWithClaims(method, jwt.MapClaims{
		"iss": issuer, "aud": cmp.Or(t.firstOf("api-audiences"), issuer), "exp": t.Now().Add(validity).Unix(),
		"sub": "system:serviceaccount:" + account.Namespace + ":" + account.Name,
		"kubernetes.io": jwt.MapClaims{
			"namespace": account.Namespace, "serviceaccount": jwt.MapClaims{"name": account.Name, "uid": account.UID},
		},
	}).SignedString(key)
	return Credential{Header: http.Header{"Authorization": {"Bearer " + token}}}, err
}

func (a anchor) signedToken(token string) bool {
	_, err := jwt.Parse(token, func(*jwt.Token) (any, error) { return a.public, nil }, jwt.WithoutClaimsValidation())
	return err == nil
}

// retire makes the credentials for the last proof, so that the host need not keep the keys until
// then. They must not be refused merely because they have expired.
func (t *Task) retire(ctx context.Context) error {
	if t.state.Retired != nil {
		return nil
	}
	t.state.Retired = map[Key]Credential{}
	for _, c := range t.plan.changes {
		retired, err := t.credential(ctx, c, t.stage().signer().other(), certs.DefaultCAValidity)
		var expired *certs.ExpiredError
		switch {
		case err == nil:
			t.state.Retired[c.Key] = retired
		case !errors.Is(err, errNoKey) && !errors.As(err, &expired):
			return err
		}
	}
	return nil
}
