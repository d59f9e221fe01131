package token

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/clusterinfo"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/templates"
)

// Names that kubelets and kubeadm rely on (kubeadm v1.37,
// constants/constants.go; k8s.io/cluster-bootstrap/token/api).
const (
	infoConfigMap = "cluster-info"
	infoKey       = "kubeconfig"
	infoRole      = "kubeadm:bootstrap-signer-clusterinfo"

	getNodes        = "kubeadm:get-nodes"
	postCSRs        = "kubeadm:kubelet-bootstrap"
	approveCSRs     = "kubeadm:node-autoapprove-bootstrap"
	approveRenewals = "kubeadm:node-autoapprove-certificate-rotation"
	kubeletClient   = "kubeadm:apiserver-kubelet-client"
)

// InfoObject is the title of ConfigMap cluster-info.
const InfoObject = "ConfigMap " + metav1.NamespacePublic + "/" + infoConfigMap

// rights are what a token's holder, a node that has joined, the API server
// as a client of kubelets, and everybody may do.
func (t *Task) rights() []kube.Object {
	bootstrappers := templates.Group(config.NodeGroup)
	readNodes := &rbacv1.ClusterRole{
		TypeMeta:   metav1.TypeMeta{APIVersion: rbacv1.SchemeGroupVersion.String(), Kind: "ClusterRole"},
		ObjectMeta: metav1.ObjectMeta{Name: getNodes},
		Rules:      []rbacv1.PolicyRule{{APIGroups: []string{""}, Resources: []string{"nodes"}, Verbs: []string{"get"}}},
	}
	readInfo, everybody := templates.Reader{
		Name: infoRole, Namespace: metav1.NamespacePublic, Resource: "configmaps", Object: infoConfigMap,
	}.Grant(templates.User("system:anonymous"))
	const csrs = "system:certificates.k8s.io:certificatesigningrequests:"
	list := []kube.Object{
		readNodes,
		templates.Bind(getNodes, getNodes, bootstrappers),
		templates.Bind(postCSRs, "system:node-bootstrapper", bootstrappers),
		templates.Bind(approveRenewals, csrs+"selfnodeclient", templates.Group(templates.NodesGroup)),
		kubeletClientBinding(),
		readInfo, everybody,
	}
	if !t.Approver {
		list = append(list, templates.Bind(approveCSRs, csrs+"nodeclient", bootstrappers))
	}
	return list
}

// clusterInfo returns ConfigMap cluster-info, without signatures, and the one that the cluster
// has. If another node has renewed the CA, the new certificate stays: nodes that join would
// otherwise get one that ends earlier.
func (t *Task) clusterInfo(ctx context.Context) (info, live *corev1.ConfigMap, err error) {
	cluster, err := readCluster(ctx, t.Host, t.Kubeconfig)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", infoConfigMap, err)
	}
	info = &corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespacePublic, Name: infoConfigMap},
	}
	live = info.DeepCopy()
	if err := kube.Patient(t.API, t.Limit).Get(ctx, live); err != nil && !apierrors.IsNotFound(err) {
		return nil, nil, err
	}
	if _, known, err := clusterinfo.Parse(live.Data[infoKey]); err == nil {
		cluster.CertificateAuthorityData = latest(cluster.CertificateAuthorityData, known)
	}
	data, err := clientcmd.Write(clientcmdapi.Config{Clusters: map[string]*clientcmdapi.Cluster{"": cluster}})
	if err != nil {
		return nil, nil, fmt.Errorf("%s: encode: %w", infoConfigMap, err)
	}
	info.Data = map[string]string{infoKey: string(data)}
	// Earlier versions of kubeadm also write "preferences: {}". The signatures depend on the text.
	if strings.Replace(live.Data[infoKey], "\npreferences: {}\n", "\n", 1) == string(data) {
		info.Data[infoKey] = live.Data[infoKey]
	}
	return info, live, nil
}

// latest returns a PEM bundle in which known takes the place of those CAs of which it has later
// certificates.
func latest(bundle []byte, known []*x509.Certificate) []byte {
	list, err := certs.ParseCerts(bundle)
	changed := false
	for i, ca := range list {
		for _, c := range known {
			if certs.SameAuthorityAs(ca)(c) && c.CheckSignatureFrom(ca) == nil && c.NotAfter.After(list[i].NotAfter) {
				list[i], changed = c, true
			}
		}
	}
	if err != nil || !changed {
		return bundle
	}
	return certs.EncodeCert(list...)
}

// readCluster returns the cluster of the kubeconfig's current context, with
// the CA inside.
func readCluster(ctx context.Context, files host.Files, file string) (*clientcmdapi.Cluster, error) {
	conf, err := nodefiles.ReadKubeconfig(ctx, files, file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, unusable(file, "is not there")
	case errors.Is(err, nodefiles.ErrNotKubeconfig):
		return nil, unusable(file, "is not a kubeconfig")
	case err != nil:
		return nil, err
	case conf.Cluster == nil:
		return nil, unusable(file, "has no current context with a cluster")
	}
	cluster := conf.Cluster
	cluster.CertificateAuthorityData, err = nodefiles.Content(ctx, files, path.Dir(file), cluster.CertificateAuthorityData, cluster.CertificateAuthority)
	if err != nil {
		return nil, err
	}
	cluster.CertificateAuthority = ""
	return cluster, nil
}

func unusable(file, why string) error {
	return faults.CodeFailed.Fault(file+" "+why, nil,
		"make it with: hactl init phase kubeconfig admin",
		"or name another one with --kubeconfig")
}
