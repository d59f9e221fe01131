package renewca

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/clusterinfo"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates"
)

// published is the ConfigMap with the renewed certificates, by Item.Name. They are
// public, and a node takes only one that its CA's key has signed.
const published = "hactl-authorities"

// kubeconfigs returns the node's kubeconfigs that need the new certificate, path to
// new content.
func (t *Task) kubeconfigs(ctx context.Context) (map[string][]byte, error) {
	changed := map[string][]byte{}
	files := []string{config.FollowerConf}
	for _, name := range nodefiles.KubeconfigNames() {
		files = append(files, path.Join(t.Dir, name))
	}
	for _, file := range files {
		k, err := nodefiles.ReadKubeconfig(ctx, t.Host, file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		renewed := false
		for _, c := range k.Clusters {
			if len(c.CertificateAuthorityData) == 0 {
				continue // it names a file
			}
			data, new, err := t.renew(c.CertificateAuthorityData)
			if err != nil {
				return nil, fmt.Errorf("read the CA in %s: %w", file, err)
			}
			if new {
				c.CertificateAuthorityData, renewed = data, true
			}
		}
		if !renewed {
			continue
		}
		if changed[file], err = clientcmd.Write(*k.Config); err != nil {
			return nil, fmt.Errorf("encode %s: %w", file, err)
		}
	}
	return changed, nil
}

// writeKubeconfigs keeps the owner of a file, which may be a component's own user.
func writeKubeconfigs(ctx context.Context, t *Task) error {
	list, err := t.kubeconfigs(ctx)
	if err != nil {
		return err
	}
	var files []host.Content
	for _, file := range slices.Sorted(maps.Keys(list)) {
		files = append(files, host.Content{Path: file, Data: list[file]})
	}
	return t.Host.ReplaceFiles(ctx, files...)
}

// readPublished returns the certificate that another node has published, nil if
// there is none or the API does not answer.
func (t *Task) readPublished(ctx context.Context) (*x509.Certificate, error) {
	cm, err := t.configMap(ctx, metav1.NamespaceSystem, published)
	if err != nil || cm == nil {
		return nil, err
	}
	list, err := certs.ParseCerts([]byte(cm.Data[t.Name]))
	if err != nil {
		return nil, nil // not yet, or not ours
	}
	return list[0], nil
}

// configMap returns a ConfigMap, nil if it does not exist or the API does not answer.
func (t *Task) configMap(ctx context.Context, namespace, name string) (*corev1.ConfigMap, error) {
	if t.API == nil {
		return nil, nil
	}
	cm := &corev1.ConfigMap{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
	err := kube.Retry(ctx, t.API, t.Limit, "ConfigMap "+namespace+"/"+name, func(ctx context.Context) error { return t.API.Get(ctx, cm) })
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) && t.Restart == nil { // a worker may read it once it exists
		return nil, nil
	}
	return cm, err
}

func observePublished(ctx context.Context, t *Task) (workflow.State, error) {
	known, err := t.readPublished(ctx)
	if err != nil || known == nil || !known.Equal(t.After) {
		return workflow.Missing, err
	}
	_, changed, err := t.clusterInfo(ctx)
	return workflow.DoneIf(!changed, err)
}

func publish(ctx context.Context, t *Task) error {
	// Server-side apply keeps the certificates of the other CAs only if they are
	// part of the object.
	cm, err := t.configMap(ctx, metav1.NamespaceSystem, published)
	if err != nil {
		return err
	}
	data := map[string]string{}
	if cm != nil {
		maps.Copy(data, cm.Data)
	}
	data[t.Name] = string(certs.EncodeCert(t.After))
	object := &corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: published}, Data: data,
	}
	role, binding := templates.Reader{
		Name: "hactl:nodes-" + published, Namespace: metav1.NamespaceSystem, Resource: "configmaps", Object: published,
	}.Grant(templates.Group(templates.NodesGroup))
	if err := kube.PutAll(ctx, t.API, t.Limit, object, role, binding); err != nil {
		return err
	}
	info, changed, err := t.clusterInfo(ctx)
	if err != nil || !changed {
		return err
	}
	return t.API.Update(ctx, info)
}

// clusterInfo returns the ConfigMap from which nodes that join learn the cluster's
// CA, with the new certificate. The controller-manager signs it again. A cluster may
// have none.
func (t *Task) clusterInfo(ctx context.Context) (cm *corev1.ConfigMap, changed bool, err error) {
	if t.Base != "ca" {
		return nil, false, nil
	}
	cm, err = t.configMap(ctx, metav1.NamespacePublic, "cluster-info")
	if err != nil || cm == nil {
		return nil, false, err
	}
	const key = "kubeconfig"
	conf, err := clientcmd.Load([]byte(cm.Data[key]))
	if err != nil {
		return nil, false, clusterinfo.Invalid("holds no kubeconfig", nodefiles.ErrNotKubeconfig)
	}
	cluster := clusterinfo.Cluster(conf)
	if cluster == nil {
		return nil, false, clusterinfo.Invalid("names no cluster", nil)
	}
	data, changed, err := t.renew(cluster.CertificateAuthorityData)
	if err != nil || !changed {
		return nil, false, err
	}
	cluster.CertificateAuthorityData = data
	text, err := clientcmd.Write(*conf)
	if err != nil {
		return nil, false, err
	}
	cm.Data[key] = string(text)
	return cm, true, nil
}

// observeKubelet returns Done if the kubelet has started since its kubeconfig changed.
func observeKubelet(ctx context.Context, t *Task) (workflow.State, error) {
	info, err := t.Host.Stat(ctx, path.Join(t.Dir, "kubelet.conf"))
	if errors.Is(err, fs.ErrNotExist) {
		return workflow.Done, nil
	}
	if err != nil {
		return workflow.Missing, err
	}
	s, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	return workflow.DoneIf(!s.Active || s.Started.After(info.Changed), err)
}

func restartKubelet(ctx context.Context, t *Task) error {
	return t.Host.Services().Restart(ctx, config.KubeletUnit)
}
