package app

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/sharedsecret"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

// SharedSecret is the secret with which all nodes of a cluster join.
type SharedSecret struct {
	Value config.Secret // "": none
	// File is where the value is, for join commands.
	File string
	// TTL is how long nodes can join with it; zero means without end.
	TTL time.Duration
	// AllowWeak accepts a value that can be guessed.
	AllowWeak bool
}

// EndlessSecret is the warning about a secret that never expires.
const EndlessSecret = "the shared secret never expires: anyone who gets it, at any time, can join control planes and so control the cluster; to end it: hactl token rotate --shared"

// Derive checks a secret that a cluster is to have, and derives its values.
func (s SharedSecret) Derive() (*sharedsecret.Secret, error) {
	if s.TTL < 0 {
		return nil, faults.CodeUsage.Fault("--shared-secret-ttl is negative", nil, "0 means that the shared secret never expires")
	}
	secret, err := sharedsecret.Parse(s.Value)
	if err == nil {
		err = secret.ForCluster(s.AllowWeak)
	}
	return secret, err
}

// SecretInUse returns secret.Undecoded() if that is the cluster's shared secret, and
// otherwise secret. It asks the cluster only if the two differ.
func SecretInUse(ctx context.Context, api kube.API, secret *sharedsecret.Secret) (*sharedsecret.Secret, error) {
	raw := secret.Undecoded()
	if raw == nil {
		return secret, nil
	}
	info := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespacePublic, Name: "cluster-info"}}
	if err := api.Get(ctx, info); err != nil {
		return nil, fmt.Errorf("read ConfigMap kube-public/cluster-info: %w", err)
	}
	id, _, _ := config.SplitToken(raw.Token)
	if sharedsecret.ParseRecord(info.Annotations[sharedsecret.Annotation]).ID == id {
		return raw, nil
	}
	return secret, nil
}
