package token

import (
	"context"
	"crypto/x509"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/clusterinfo"
	"github.com/hactl/hactl/internal/port/kube"
)

// Info is what a node learns of the cluster with a token.
type Info struct {
	Endpoint config.HostPort
	// CAs are the authorities that the node trusts; there is at least one.
	CAs []*x509.Certificate
}

// Discover reads ConfigMap kube-public/cluster-info, which nodes that join
// with a token read too.
func Discover(ctx context.Context, api kube.API) (Info, error) {
	cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespacePublic, Name: infoConfigMap}}
	err := api.Get(ctx, cm)
	if apierrors.IsNotFound(err) {
		return Info{}, clusterinfo.Invalid("is missing", nil)
	}
	if err != nil {
		return Info{}, err
	}
	cluster, cas, err := clusterinfo.Parse(cm.Data[infoKey])
	if err != nil {
		return Info{}, err
	}
	endpoint, err := config.ParseHostPort(strings.TrimPrefix(cluster.Server, "https://"))
	if err != nil {
		return Info{}, clusterinfo.Invalid("names no endpoint", err)
	}
	return Info{Endpoint: endpoint, CAs: cas}, nil
}
