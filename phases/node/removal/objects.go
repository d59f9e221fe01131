package removal

import (
	"context"
	"fmt"
	"slices"

	certificatesv1 "k8s.io/api/certificates/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// identity is the label of the leases of API servers; the host name is
	// another (kubernetes v1.37, pkg/controlplane/apiserver/server.go).
	identity = "apiserver.kubernetes.io/identity=kube-apiserver"
)

func observeNode(ctx context.Context, t *Task) (workflow.State, error) {
	err := t.call(ctx, "Node "+t.Name, func(ctx context.Context) error { return t.API.Get(ctx, t.node()) })
	if apierrors.IsNotFound(err) {
		return workflow.Done, nil
	}
	return workflow.Missing, err
}

// removeNode also deletes the requests for certificates of the node's kubelet: until then, the
// name is not free for another machine if the cluster protects names (phases/node/identity).
func removeNode(ctx context.Context, t *Task) error {
	if err := t.releaseVolumes(ctx); err != nil {
		return err
	}
	list := &certificatesv1.CertificateSigningRequestList{}
	err := t.call(ctx, "signing requests", func(ctx context.Context) error { return t.API.List(ctx, list, "", "") })
	if err != nil {
		return err
	}
	for i := range list.Items {
		r, err := certs.ParseRequest(list.Items[i].Spec.Request)
		if err != nil || r.Subject.CommonName != "system:node:"+t.Name {
			continue
		}
		if err := t.delete(ctx, "CertificateSigningRequest", &list.Items[i]); err != nil {
			return err
		}
	}
	return t.delete(ctx, "Node", t.node())
}

// delete deletes an object that may have gone in the meantime.
func (t *Task) delete(ctx context.Context, kind string, obj kube.Object) error {
	name := kind + " " + obj.GetName()
	if obj.GetNamespace() != "" {
		name = kind + " " + obj.GetNamespace() + "/" + obj.GetName()
	}
	err := t.call(ctx, name, func(ctx context.Context) error { return t.API.Delete(ctx, obj) })
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("delete %s: %w", name, err)
	}
	if !slices.Contains(t.Result.Objects, name) {
		t.Result.Objects = append(t.Result.Objects, name)
	}
	return nil
}

func observeLeases(ctx context.Context, t *Task) (workflow.State, error) {
	leases, err := t.leases(ctx)
	return workflow.DoneIf(len(leases) == 0, err)
}

func removeLeases(ctx context.Context, t *Task) error {
	leases, err := t.leases(ctx)
	if err != nil {
		return err
	}
	for i := range leases {
		if err := t.delete(ctx, "Lease", &leases[i]); err != nil {
			return err
		}
	}
	return nil
}

// leases are those that are the node's.
func (t *Task) leases(ctx context.Context) ([]coordinationv1.Lease, error) {
	var own []coordinationv1.Lease
	for _, l := range []*coordinationv1.Lease{lease(corev1.NamespaceNodeLease, t.Name), lease(metav1.NamespaceSystem, membership.LeaseName)} {
		err := t.call(ctx, "Lease "+l.Namespace+"/"+l.Name, func(ctx context.Context) error { return t.API.Get(ctx, l) })
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if l.Name != membership.LeaseName || l.Spec.HolderIdentity != nil && *l.Spec.HolderIdentity == t.Name {
			own = append(own, *l)
		}
	}
	servers := &coordinationv1.LeaseList{}
	if len(content.IsLabelValue(t.Name)) > 0 {
		return own, nil // an IPv6 address: no API server calls itself so
	}
	err := t.call(ctx, "the leases of API servers", func(ctx context.Context) error {
		return t.API.List(ctx, servers, metav1.NamespaceSystem, identity+","+corev1.LabelHostname+"="+t.Name)
	})
	return append(own, servers.Items...), err
}

func lease(namespace, name string) *coordinationv1.Lease {
	return &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
}
