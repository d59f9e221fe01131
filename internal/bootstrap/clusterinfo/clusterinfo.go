// Package clusterinfo is ConfigMap kube-public/cluster-info: what a node that
// joins with a bootstrap token learns of the cluster.
package clusterinfo

import (
	"crypto/x509"
	"strings"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

// Parse parses the kubeconfig in cluster-info. It returns a cluster with an
// https URL and at least one CA. The error is a *faults.Fault.
func Parse(content string) (*api.Cluster, []*x509.Certificate, error) {
	if content == "" {
		return nil, nil, Invalid("has no kubeconfig", nil)
	}
	conf, err := clientcmd.Load([]byte(content))
	if err != nil {
		return nil, nil, Invalid("holds no kubeconfig", err)
	}
	cluster := Cluster(conf)
	if cluster == nil || !strings.HasPrefix(cluster.Server, "https://") {
		return nil, nil, Invalid("names no cluster with an https URL", nil)
	}
	cas, err := certs.ParseCerts(cluster.CertificateAuthorityData)
	if err != nil {
		return nil, nil, Invalid("names no CA", err)
	}
	return cluster, cas, nil
}

// Cluster returns the cluster without a name, as cluster-info has one, or that of
// the current context; nil if there is neither.
func Cluster(conf *api.Config) *api.Cluster {
	if c := conf.Clusters[""]; c != nil {
		return c
	}
	return nodefiles.Current(conf).Cluster
}

// Invalid returns the fault of a cluster-info that nodes cannot join with.
func Invalid(what string, why error) *faults.Fault {
	return faults.CodeFailed.Fault("ConfigMap kube-public/cluster-info "+what+", so no node can join with a token", why,
		"make it on a control-plane node: hactl init phase bootstrap-token")
}
