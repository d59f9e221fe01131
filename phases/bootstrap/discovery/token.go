package discovery

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	bootstrap "k8s.io/cluster-bootstrap/token/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/clusterinfo"
	"github.com/hactl/hactl/internal/bootstrap/sharedsecret"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// byToken reads cluster-info from anyone who answers, believes it because the
// token signed it and the CA in it is pinned, and reads it again from a
// server that proves to belong to that CA. Both must be the same.
//
// One thing is stricter than in kubeadm v1.37 (discovery/token): the second
// server must belong to a CA that is pinned itself. An unpinned one beside it
// in the bundle proves nothing, because anyone who has a token can sign a bundle.
func (t *Task) byToken(ctx context.Context) (*Found, error) {
	d := t.Discovery.Token
	url := "https://" + d.Endpoint.String()
	if len(d.CACertHashes) == 0 && !d.Shared {
		workflow.Warn(ctx, "the cluster's CA is not compared with a hash (unsafe-skip-ca-verification): everybody who has the token, a node that joined with it for one, can pass for the cluster and take over this node")
	}
	first, err := t.until(ctx, place{url: url, tls: unverified()}, func(a *answer, err error) *verdict {
		return t.firstAnswer(ctx, a, err)
	})
	if err != nil {
		return nil, err
	}
	cluster, cas, err := clusterinfo.Parse(first.kubeconfig())
	if err != nil {
		return nil, err
	}
	second, err := t.until(ctx, place{url: url, tls: verified(pinned(cluster.CertificateAuthorityData, cas, d), "")}, func(a *answer, err error) *verdict {
		if err != nil {
			return explain(url, a, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if second.kubeconfig() != first.kubeconfig() {
		return nil, changedBetween(url)
	}
	// Only these two of what the cluster says of itself: the rest of a
	// kubeconfig may weaken what they promise.
	cluster = &clientcmdapi.Cluster{Server: cluster.Server, CertificateAuthorityData: cluster.CertificateAuthorityData}
	return &Found{
		Server: cluster.Server, Endpoint: url, CA: cluster.CertificateAuthorityData,
		Token: t.Discovery.TLSBootstrapToken, Skew: second.skew,
		Kubeconfig: withToken(cluster, t.Discovery.TLSBootstrapToken),
	}, nil
}

// firstAnswer judges the answer of a server that is not verified.
func (t *Task) firstAnswer(ctx context.Context, a *answer, err error) *verdict {
	d := t.Discovery.Token
	url := "https://" + d.Endpoint.String()
	if err != nil {
		return explain(url, a, err)
	}
	cluster, cas, err := clusterinfo.Parse(a.kubeconfig())
	if err != nil {
		var fault *faults.Fault
		errors.As(err, &fault)
		return &verdict{status: fault.What, patience: settleTime, fault: fault}
	}
	roots := pinned(cluster.CertificateAuthorityData, cas, d)
	trusted := len(roots) > 0
	if d.Shared && !trusted {
		return &verdict{fault: otherThanShared(url, cas, d.CADigest)}
	}
	id, secret, shaped := config.SplitToken(d.Token)
	signature, known := a.info.Data[bootstrap.JWSSignatureKeyPrefix+id]
	genuine := shaped && known && certs.VerifyJWS(signature, a.kubeconfig(), id, secret)
	if trusted && !known && t.accepted(ctx, place{url: url, tls: verified(roots, ""), token: d.Token}) {
		return &verdict{status: "the token is valid, but kube-controller-manager has not signed for it yet", patience: unlimited, fault: unsigned(url, id)}
	}
	if d.Shared {
		if v := t.sharedVerdict(url, a, id); v != nil {
			return v
		}
	}
	switch {
	case !trusted && genuine:
		return &verdict{fault: wrongPin(url, cas, d.CACertHashes)}
	case !trusted:
		return &verdict{fault: otherCluster(url, cas, d.CACertHashes)}
	case !known:
		return &verdict{
			status: "no signature for token " + id + " yet", patience: t.signing(a),
			fault: unknownToken(url, id, signers(a)),
		}
	case !genuine:
		return &verdict{fault: badSignature(url, id)}
	}
	return nil
}

// accepted reports whether the API server accepts the token. The token is sent only to a
// server that belongs to a pinned CA. So a token that has expired is told apart from one for
// which kube-controller-manager has yet to sign, because it restarts or waits for its leader
// election.
func (t *Task) accepted(ctx context.Context, p place) bool {
	if !t.pinsCA() {
		return false
	}
	_, err := t.fetch(ctx, p)
	return err == nil
}

// signing is how long the signature for a token may be missing that the cluster does not
// accept. In a new cluster, init may still be creating the token. Without a pinned CA, it is
// not known whether the cluster accepts the token.
func (t *Task) signing(a *answer) time.Duration {
	age := t.now().Add(a.skew).Sub(a.info.CreationTimestamp.Time)
	if !t.pinsCA() || len(signers(a)) == 0 && age < young {
		return young
	}
	return settleTime
}

// pinsCA reports whether the user named the cluster's CA.
func (t *Task) pinsCA() bool {
	d := t.Discovery.Token
	return len(d.CACertHashes) > 0 || d.CADigest != ""
}

// pinned are the CAs of the bundle that have one of the hashes, or the digest;
// without any, all.
func pinned(bundle []byte, cas []*x509.Certificate, d *config.TokenDiscovery) []*x509.Certificate {
	if d.CADigest != "" {
		return sharedsecret.WithDigest(d.CADigest, bundle, cas)
	}
	hashes := d.CACertHashes
	var list []*x509.Certificate
	for _, ca := range cas {
		if len(hashes) == 0 || slices.ContainsFunc(hashes, func(h string) bool { return strings.EqualFold(h, certs.Pin(ca)) }) {
			list = append(list, ca)
		}
	}
	return list
}

// signers are the IDs of the tokens that cluster-info is signed for, sorted.
func signers(a *answer) []string {
	var ids []string
	for _, key := range slices.Sorted(maps.Keys(a.info.Data)) {
		if id, ok := strings.CutPrefix(key, bootstrap.JWSSignatureKeyPrefix); ok {
			ids = append(ids, id)
		}
	}
	return ids
}

// unverified is for the first request, to a server whose CA is not known yet;
// nothing secret is sent.
func unverified() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

func verified(cas []*x509.Certificate, name string) *tls.Config {
	roots := x509.NewCertPool()
	for _, ca := range cas {
		roots.AddCert(ca)
	}
	return &tls.Config{RootCAs: roots, ServerName: name}
}
