package token

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	bootstrap "k8s.io/cluster-bootstrap/token/api"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/clusterinfo"
	"github.com/hactl/hactl/internal/bootstrap/sharedsecret"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// sharedDescription is that of the tokens of shared secrets, by which they are found.
const sharedDescription = "The shared secret of the cluster, see: hactl token rotate --shared."

// Shared returns the bootstrap token of a shared secret. A TTL of zero means that it
// never expires.
func Shared(value config.Secret, ttl time.Duration) config.Token {
	t := config.Token{Value: value, Description: sharedDescription, TTL: ttl}
	t.Default()
	return t
}

// Share is what SharePhase works from.
type Share struct {
	API kube.API
	// Limit is how long the API server may take to accept an object; zero means no
	// limit.
	Limit time.Duration
	// Token is made by Shared, and exists in the cluster. Without a value, there is no
	// shared secret.
	Token config.Token
}

// SharePhase is hidden phase shared-secret: it lets nodes join with the shared secret,
// and no longer with earlier ones. The certificates must have been uploaded before.
func SharePhase() workflow.Phase[Share] {
	return workflow.Phase[Share]{
		Name: "shared-secret", Title: "let nodes join with the shared secret", Hidden: true,
		Writes: []string{"Secret kube-system/bootstrap-token-…", InfoObject},
		Skip: func(t *Share) string {
			if t.Token.Value == "" {
				return "the cluster has no shared secret"
			}
			return ""
		},
		Observe: func(ctx context.Context, t *Share) (workflow.State, error) {
			live, earlier, err := t.live(ctx)
			if err != nil || live == nil || len(earlier) > 0 {
				return workflow.Missing, err
			}
			info, err := t.info(ctx)
			if err != nil {
				return workflow.Missing, err
			}
			before := info.DeepCopy()
			t.announce(info, live, nil)
			return workflow.DoneIf(equal(before, info), nil)
		},
		Apply: applyShare,
	}
}

func equal(a, b *corev1.ConfigMap) bool {
	return a.Annotations[sharedsecret.Annotation] == b.Annotations[sharedsecret.Annotation] && maps.Equal(a.Data, b.Data)
}

func applyShare(ctx context.Context, t *Share) error {
	live, earlier, err := t.live(ctx)
	if err != nil {
		return err
	}
	if live == nil {
		return faults.CodeFailed.Fault("the token of the shared secret was deleted meanwhile", nil, "run the same command again")
	}
	err = kube.Retry(ctx, t.API, t.Limit, InfoObject, func(ctx context.Context) error {
		info, err := t.info(ctx)
		if err != nil {
			return err
		}
		before := info.DeepCopy()
		t.announce(info, live, earlier)
		if equal(before, info) {
			return nil
		}
		return t.API.Update(ctx, info)
	})
	if err != nil {
		return err
	}
	for _, e := range earlier {
		if err := t.API.Delete(ctx, tokenSecret(ID(e.Value))); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// live returns the token in the cluster, nil if there is none, and those of earlier
// shared secrets.
func (t *Share) live(ctx context.Context) (live *config.Token, earlier []config.Token, err error) {
	var all []config.Token
	err = kube.Retry(ctx, t.API, t.Limit, "bootstrap tokens", func(ctx context.Context) (err error) {
		all, _, err = listTokens(ctx, t.API)
		return err
	})
	for _, one := range all {
		switch {
		case one.Value == t.Token.Value:
			live = &one
		case one.Description == sharedDescription:
			earlier = append(earlier, one)
		}
	}
	return live, earlier, err
}

func (t *Share) info(ctx context.Context) (*corev1.ConfigMap, error) {
	info := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespacePublic, Name: infoConfigMap}}
	err := t.API.Get(ctx, info)
	if apierrors.IsNotFound(err) || err == nil && info.Data[infoKey] == "" {
		return nil, clusterinfo.Invalid("is missing", errors.New("nodes verify the cluster with it"))
	}
	return info, err
}

// announce signs cluster-info with the token, and records that it takes the place of
// earlier ones. The controller-manager only signs, and later.
func (t *Share) announce(info *corev1.ConfigMap, live *config.Token, earlier []config.Token) {
	for _, e := range earlier {
		delete(info.Data, bootstrap.JWSSignatureKeyPrefix+ID(e.Value))
	}
	sign(info, []config.Token{*live})
	r := sharedsecret.ParseRecord(info.Annotations[sharedsecret.Annotation])
	for _, e := range slices.Backward(earlier) {
		if id := ID(e.Value); id != r.ID {
			r = r.Next(id, e.Expires)
		}
	}
	if info.Annotations == nil {
		info.Annotations = map[string]string{}
	}
	info.Annotations[sharedsecret.Annotation] = r.Next(ID(live.Value), live.Expires).String()
}
