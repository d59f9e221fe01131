package discovery

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	bootstrap "k8s.io/cluster-bootstrap/token/api"

	"github.com/hactl/hactl/internal/bootstrap/sharedsecret"
	"github.com/hactl/hactl/internal/faults"
)

// Advice about shared secrets. The file is the one that the user has.
const (
	shareAgain = "let nodes join with it, on a control-plane node: hactl token rotate --shared --shared-secret-file FILE"
	copyAgain  = "copy the file again from a control-plane node"
)

// OtherSecretError reports that a cluster has another shared secret than the given one.
type OtherSecretError struct {
	Given, Current string // the IDs of their tokens
}

func (e *OtherSecretError) Error() string {
	return fmt.Sprintf("its token has the ID %s, that of the cluster's secret %s", e.Given, e.Current)
}

// sharedVerdict explains why nodes cannot join with the shared secret whose token has
// this ID. It returns nil if they can.
func (t *Task) sharedVerdict(url string, a *answer, id string) *verdict {
	r := sharedsecret.ParseRecord(a.info.Annotations[sharedsecret.Annotation])
	_, signed := a.info.Data[bootstrap.JWSSignatureKeyPrefix+id]
	expired := r.ID == id && !r.Expires.IsZero() && !t.now().Add(a.skew).Before(r.Expires)
	if signed && !expired {
		return nil
	}
	refused := func(what string, why error, fixes ...string) *verdict {
		return &verdict{fault: faults.CodeFailed.Fault(what, why, fixes...)}
	}
	switch {
	case expired:
		return refused("the shared secret expired at "+r.Expires.UTC().Format(time.RFC3339), nil, shareAgain)
	case slices.Contains(r.Earlier, id):
		return refused("the shared secret was replaced by another one", nil, copyAgain)
	case r.ID != "" && r.ID != id:
		return refused("the shared secret is wrong for the cluster at "+url, &OtherSecretError{Given: id, Current: r.ID},
			"check that the file is that of this cluster, and whole", "or "+copyAgain)
	}
	// Either init is about to share its secret, or the token was deleted.
	v := refused("the cluster at "+url+" accepts no shared secret", errors.New("it was not created with one, or its token was deleted"), shareAgain)
	v.status, v.patience = "no shared secret yet", t.signing(a)
	return v
}

func otherThanShared(url string, cas []*x509.Certificate, want string) *faults.Fault {
	var got []string
	for _, ca := range cas {
		got = append(got, sharedsecret.Digest(ca))
	}
	return unsafe("the cluster at "+url+" is not the one of the shared secret", fmt.Errorf("its CA has the SHA-256 %s, and the secret names %s", strings.Join(got, ", "), want),
		"check where "+url+" leads, a load balancer for one",
		"if the cluster has another CA now, print the secret again on a control-plane node: hactl token show --shared --shared-secret-file FILE")
}
