package rotateca

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/bootstrap/clusterinfo"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const rootCA = "kube-root-ca.crt"

func inSystem(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: name}
}

func ignoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// edit changes an object, if it exists. Empty returns one with only its name.
func edit[T kube.Object](ctx context.Context, api kube.API, empty func() T, change func(T) error) error {
	return kube.Retry(ctx, api, wait.Outage, kube.Title(empty()), func(ctx context.Context) error {
		obj := empty()
		if err := api.Get(ctx, obj); err != nil {
			return ignoreNotFound(err)
		}
		before := obj.DeepCopyObject()
		if err := change(obj); err != nil || equality.Semantic.DeepEqual(before, obj) {
			return err
		}
		return api.Update(ctx, obj)
	})
}

// updateClusterInfo gives joining nodes the CAs of the stage. The controller manager signs it again.
func (t *Task) updateClusterInfo(ctx context.Context) error {
	const field = "kubeconfig"
	empty := func() *corev1.ConfigMap {
		return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespacePublic, Name: "cluster-info"}}
	}
	return edit(ctx, t.api, empty, func(cm *corev1.ConfigMap) error {
		conf, err := clientcmd.Load([]byte(cm.Data[field]))
		if err != nil || clusterinfo.Cluster(conf) == nil {
			return clusterinfo.Invalid("names no cluster", nodefiles.ErrNotKubeconfig)
		}
		cluster := clusterinfo.Cluster(conf)
		want := t.plan.bundle(cluster.CertificateAuthorityData, t.stage())
		if bytes.Equal(want, cluster.CertificateAuthorityData) {
			return nil
		}
		cluster.CertificateAuthorityData = want
		text, err := clientcmd.Write(*conf)
		cm.Data[field] = string(text)
		return err
	})
}

// awaitRootCA returns when pods are given the new CA.
func (t *Task) awaitRootCA(ctx context.Context, c change) error {
	return retry(ctx, startLimit, "the controller manager has published the new CA", func(ctx context.Context) error {
		cm := &corev1.ConfigMap{ObjectMeta: inSystem(rootCA)}
		if err := t.api.Get(ctx, cm); err != nil || slices.ContainsFunc(parseAnchors([]byte(cm.Data["ca.crt"])), c.Anchors[newKey].sameKey) {
			return err
		}
		return errors.New(kube.Title(cm) + " lacks it")
	})
}

func delegatedTrust() *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: inSystem("extension-apiserver-authentication")}
}

// pruneDelegatedTrust takes the distrusted CAs from the scheduler and aggregated API servers. API
// servers add to this ConfigMap, but remove only what has expired (kubernetes v1.37,
// pkg/controlplane/controller/clusterauthenticationtrust).
func (t *Task) pruneDelegatedTrust(ctx context.Context) error {
	return edit(ctx, t.api, delegatedTrust, func(cm *corev1.ConfigMap) error {
		for field, text := range cm.Data {
			cm.Data[field] = string(t.plan.bundle([]byte(text), t.stage()))
		}
		return nil
	})
}

func uploadedCerts() *corev1.Secret { return &corev1.Secret{ObjectMeta: inSystem("kubeadm-certs")} }

func (t *Task) uploadVersion(ctx context.Context) (string, error) {
	s := uploadedCerts()
	err := t.api.Get(ctx, s)
	return s.ResourceVersion, ignoreNotFound(err)
}

// revokeJoins deletes uploaded certificates that are out of date and, unless the rotation was
// rolled back, all bootstrap tokens: the old keys could read them, and they yield new certificates.
func (t *Task) revokeJoins(ctx context.Context) error {
	remove := func(s *corev1.Secret) error {
		return kube.Retry(ctx, t.api, wait.Outage, kube.Title(s), func(ctx context.Context) error { return ignoreNotFound(t.api.Delete(ctx, s)) })
	}
	if t.stage() == finish {
		return errors.Join(remove(uploadedCerts()), t.eachSecret(ctx, corev1.SecretTypeBootstrapToken, func(s *corev1.Secret) error {
			if s.Namespace != metav1.NamespaceSystem {
				return nil
			}
			return remove(s)
		}))
	}
	version, err := t.uploadVersion(ctx)
	if err != nil || version == t.record.Data[uploadField] {
		return err
	}
	return remove(uploadedCerts())
}

// eachSecret visits the Secrets of one type, without loading the others.
func (t *Task) eachSecret(ctx context.Context, kind corev1.SecretType, visit func(*corev1.Secret) error) error {
	return eachItem(ctx, t.api, "/api/v1/secrets", url.Values{"fieldSelector": {"type=" + string(kind)}, "limit": {"250"}}, visit)
}

// eachItem visits the objects at a path of the API, page by page.
func eachItem[T any](ctx context.Context, api kube.API, path string, query url.Values, visit func(*T) error) error {
	for {
		var page struct {
			Metadata metav1.ListMeta
			Items    []T
		}
		data, err := api.Raw(ctx, path+"?"+query.Encode())
		if err == nil {
			err = json.Unmarshal(data, &page)
		}
		if err != nil {
			return fmt.Errorf("list %s: %w", path, err)
		}
		for i := range page.Items {
			if err := visit(&page.Items[i]); err != nil {
				return err
			}
		}
		if page.Metadata.Continue == "" {
			return nil
		}
		query.Set("continue", page.Metadata.Continue)
	}
}

// restartAddons replaces the pods that hactl has installed, once after a change of the signer.
func (t *Task) restartAddons(ctx context.Context) error {
	const restartedAt, dns = "kubectl.kubernetes.io/restartedAt", "coredns"
	if !t.stage().switches() || !t.plan.affectsPods() {
		return nil
	}
	stamp := func(pods *corev1.PodTemplateSpec) error {
		if at, _ := time.Parse(time.RFC3339, pods.Annotations[restartedAt]); at.Before(t.switched()) {
			metav1.SetMetaDataAnnotation(&pods.ObjectMeta, restartedAt, t.record.Data[switchedField])
		}
		return nil
	}
	err := edit(ctx, t.api, func() *appsv1.Deployment { return &appsv1.Deployment{ObjectMeta: inSystem(dns)} },
		func(d *appsv1.Deployment) error { return stamp(&d.Spec.Template) })
	names := slices.Concat([]string{dns, "kube-proxy"}, podparts.Objects(), []string{failover.DNSName})
	for _, name := range names[1:] {
		err = errors.Join(err, edit(ctx, t.api, func() *appsv1.DaemonSet { return &appsv1.DaemonSet{ObjectMeta: inSystem(name)} },
			func(d *appsv1.DaemonSet) error { return stamp(&d.Spec.Template) }))
	}
	if err != nil || t.Force {
		return err
	}
	err = retry(ctx, startLimit, "the addons have restarted", func(ctx context.Context) error {
		pods, err := t.oldPods(ctx, metav1.NamespaceSystem)
		for _, p := range pods {
			if slices.Contains(names, p.Spec.ServiceAccountName) {
				return errors.New(p.Name + " has not")
			}
		}
		return err
	})
	if err != nil && ctx.Err() == nil { // they remain dependents
		workflow.Warn(ctx, err.Error())
	}
	return context.Cause(ctx)
}
