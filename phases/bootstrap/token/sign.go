package token

import (
	"context"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	bootstrap "k8s.io/cluster-bootstrap/token/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/kube"
)

// sign puts the signatures of the tokens beside what a cluster-info says. The
// controller-manager would do the same, to the byte, once it leads and has
// seen the token: until then no node could join.
func sign(info *corev1.ConfigMap, tokens []config.Token) {
	content := info.Data[infoKey]
	for _, t := range tokens {
		if id, secret, ok := config.SplitToken(t.Value); ok && slices.Contains(t.Usages, "signing") {
			info.Data[bootstrap.JWSSignatureKeyPrefix+id] = certs.SignJWS(content, id, secret)
		}
	}
}

// signLive signs the cluster-info of a running cluster with new tokens.
// Without a cluster-info there is nothing to sign.
func signLive(ctx context.Context, api kube.API, limit time.Duration, tokens []config.Token) error {
	return kube.Retry(ctx, api, limit, "ConfigMap kube-public/"+infoConfigMap, func(ctx context.Context) error {
		cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespacePublic, Name: infoConfigMap}}
		err := api.Get(ctx, cm)
		if apierrors.IsNotFound(err) || err == nil && cm.Data[infoKey] == "" {
			return nil
		}
		if err != nil {
			return err
		}
		before := maps.Clone(cm.Data)
		sign(cm, tokens)
		if maps.Equal(cm.Data, before) {
			return nil
		}
		return api.Update(ctx, cm)
	})
}
