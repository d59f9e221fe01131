package token

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cluster-bootstrap/token/util"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// Creation is what CreatePhase works from.
type Creation struct {
	API kube.API
	Now func() time.Time
	// Tokens are valid (see config.ValidateToken). The phase sets Value where
	// it is empty, and Expires.
	Tokens []config.Token
}

// CreatePhase adds tokens to the cluster, each one new: it refuses to change
// a token that is there.
func CreatePhase() workflow.Phase[Creation] {
	return workflow.Phase[Creation]{
		Name: "token", Title: "make the bootstrap token",
		Writes: []string{"Secret kube-system/bootstrap-token-…"},
		Apply:  create,
	}
}

func create(ctx context.Context, c *Creation) error {
	for i := range c.Tokens {
		if err := (wanted{&c.Tokens[i]}).complete(c.Now()); err != nil {
			return err
		}
		id := ID(c.Tokens[i].Value)
		err := c.API.Get(ctx, tokenSecret(id))
		if err == nil {
			return taken(id)
		}
		if !apierrors.IsNotFound(err) {
			return err
		}
	}
	for _, t := range c.Tokens {
		s := Secret(t, c.Now())
		if err := c.API.Put(ctx, s); err != nil {
			return err
		}
		warnOfClock(ctx, t, s.CreationTimestamp.Time, c.Now())
	}
	return signLive(ctx, c.API, signLimit, c.Tokens)
}

// skewWarning is how wrong a clock may be before the end of a token is worth a warning.
const skewWarning = 5 * time.Minute

// warnOfClock warns if this machine, whose clock the end of the token comes from, and the API
// server, which has created it, have different times.
func warnOfClock(ctx context.Context, t config.Token, created, now time.Time) {
	if ahead := now.Sub(created); !created.IsZero() && !t.Expires.IsZero() && ahead.Abs() > skewWarning {
		relation, effect := "ahead of", "later"
		if ahead < 0 {
			relation, effect = "behind", "earlier"
		}
		workflow.Warn(ctx, fmt.Sprintf("the clock of this machine is %s %s that of the API server, so the token ends that much %s than intended; set the clock, and create another token",
			ahead.Abs().Round(time.Minute), relation, effect))
	}
}

// signLimit is how long the API server may take to take the signatures; the
// controller-manager adds them, too.
const signLimit = 10 * time.Second

func taken(id string) error {
	return faults.CodeFailed.Fault(fmt.Sprintf("the cluster has a bootstrap token with the ID %q already", id), nil).With(
		faults.Say("leave the token out, and hactl makes another one"),
		faults.Here.Run("or delete the one that is there", "hactl token delete "+id))
}

// Delete removes the tokens with these IDs. The result is right also where
// there is an error: that of the API, or a *faults.Fault for IDs that the
// cluster does not have.
func Delete(ctx context.Context, api kube.API, ids []string) (*Deleted, error) {
	d := &Deleted{Deleted: []string{}, NotFound: []string{}}
	for _, id := range ids {
		err := api.Delete(ctx, tokenSecret(id))
		switch {
		case apierrors.IsNotFound(err):
			d.NotFound = append(d.NotFound, id)
		case err != nil:
			return d, err
		default:
			d.Deleted = append(d.Deleted, id)
		}
	}
	if len(d.NotFound) == 0 {
		return d, nil
	}
	return d, faults.CodeFailed.Fault("the cluster has no bootstrap token with the ID "+strings.Join(d.NotFound, ", "), nil,
		"see which there are: hactl token list")
}

// ParseIDs returns the IDs in what a user typed: IDs or whole tokens. One
// argument that is neither is a *faults.Fault, and since it may be a mistyped
// secret, it is not shown.
func ParseIDs(typed []config.Secret) ([]string, error) {
	var ids []string
	for i, s := range typed {
		id := s.Reveal()
		if !util.IsValidBootstrapTokenID(id) {
			id = ID(s)
		}
		if id == "" {
			what := fmt.Sprintf("argument %d is neither a token nor the ID of one, which is its first six characters", i+1)
			return nil, faults.CodeUsage.Fault(what, nil, "see which there are: hactl token list")
		}
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

func tokenSecret(id string) *corev1.Secret {
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: secretName(id)}}
}
