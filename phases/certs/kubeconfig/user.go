package kubeconfig

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"path"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
)

// perm keeps other users from reading the private keys.
const perm = 0o600

// user is the user of a file. Subjects are those of kubeadm v1.37
// (phases/certs/kubeconfig).
type user struct {
	name, title  string
	cn           string
	organization string
	perNode      bool // the node's name is part of the common name
	remote       bool // talks to the control plane, not to this node
	join         bool // every control-plane node has the file
	// key is the algorithm that TLS bootstrap would use for the key (v1.37:
	// client-go, util/keyutil, MakeEllipticPrivateKeyPEM); "" means that of the
	// task.
	key certs.Algorithm
}

func users() []user {
	return []user{ // admin is first, see AdminPhase
		{name: "admin", cn: "kubernetes-admin", organization: "kubeadm:cluster-admins", remote: true, join: true,
			title: "make the administrators' kubeconfig"},
		{name: "super-admin", cn: "kubernetes-super-admin", organization: "system:masters", remote: true,
			title: "make the kubeconfig that bypasses authorization"},
		// kubeadm writes the kubelet's with the local endpoint, too
		// (cmd/phases/init/kubeconfig.go, v1.37).
		{name: "kubelet", cn: "system:node:", organization: "system:nodes", perNode: true,
			title: "make the kubelet's initial kubeconfig"},
		{name: "controller-manager", cn: "system:kube-controller-manager", join: true,
			title: "make the kubeconfig of kube-controller-manager"},
		{name: "scheduler", cn: "system:kube-scheduler", join: true,
			title: "make the kubeconfig of kube-scheduler"},
	}
}

func (u user) file() string { return u.name + ".conf" }

func (u user) commonName(t *Task) string {
	if u.perNode {
		return u.cn + t.NodeName
	}
	return u.cn
}

func (u user) server(t *Task) string {
	if u.remote {
		return t.Endpoint
	}
	return t.LocalEndpoint
}

// leaf returns the wanted properties of the client certificate.
func (u user) leaf(t *Task) certs.Leaf {
	l := certs.Leaf{
		CommonName: u.commonName(t), Validity: t.Validity,
		Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if u.organization != "" {
		l.Organizations = []string{u.organization}
	}
	return l
}

// apply writes a file that does not exist.
func (t *Task) apply(ctx context.Context, u user, caCommand string) error {
	if state, err := t.observe(ctx, u, caCommand); err != nil || state == workflow.Done {
		return err
	}
	ca, err := t.loadCA(ctx)
	if err != nil {
		return err
	}
	auth, _, err := t.issue(ctx, ca, u.leaf(t), cmp.Or(u.key, t.Algorithm))
	if err != nil {
		return fmt.Errorf("%s: %w", t.file(u), err)
	}
	return t.write(ctx, u, ca, auth)
}

// issue returns a client certificate with a new key, and when it expires.
func (t *Task) issue(ctx context.Context, ca certs.Pair, leaf certs.Leaf, algorithm certs.Algorithm) (*api.AuthInfo, time.Time, error) {
	key, data, err := keypair.NewKey(ctx, t.Keys, algorithm)
	if err != nil {
		return nil, time.Time{}, err
	}
	authority := certs.Authority{Cert: ca.Cert, Key: ca.Key}
	pair, err := authority.Issue(leaf, key, t.now())
	if err != nil {
		return nil, time.Time{}, err
	}
	return &api.AuthInfo{ClientCertificateData: certs.EncodeCert(pair.Cert), ClientKeyData: data}, pair.Cert.NotAfter, nil
}

func (t *Task) write(ctx context.Context, u user, ca certs.Pair, auth *api.AuthInfo) error {
	data, err := t.document(ctx, u.commonName(t), u.server(t), ca, auth)
	if err != nil {
		return fmt.Errorf("%s: %w", t.file(u), err)
	}
	return t.put(ctx, t.file(u), data)
}

func (t *Task) put(ctx context.Context, file string, data []byte) error {
	if err := t.Host.WriteFile(ctx, file, data, perm); err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	return nil
}

// document names cluster, user and context as kubeadm does.
func (t *Task) document(ctx context.Context, userName, server string, ca certs.Pair, auth *api.AuthInfo) ([]byte, error) {
	cluster := &api.Cluster{Server: server}
	if ca.Cert != nil {
		cluster.CertificateAuthorityData = certs.EncodeCert(ca.Cert)
	}
	if nodefiles.Any(ctx, t.Host, path.Join(t.CertDir, nodefiles.SignerCert)) { // servers may use either CA
		cluster.CertificateAuthorityData = append(cluster.CertificateAuthorityData, certs.EncodeCert(ca.Chain...)...)
	}
	config := api.NewConfig()
	config.Clusters[t.ClusterName] = cluster
	config.AuthInfos[userName] = auth
	config.CurrentContext = userName + "@" + t.ClusterName
	config.Contexts[config.CurrentContext] = &api.Context{Cluster: t.ClusterName, AuthInfo: userName}
	return clientcmd.Write(*config)
}
