// Package kube is the port to the Kubernetes API. Phases read and change the
// cluster only through this package, so a dry run is the same phases over an
// Overlay.
package kube

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// Object is a typed Kubernetes object. Kinds that are not in this package's
// table give an error.
type Object interface {
	metav1.Object
	runtime.Object
}

// API is the API server. Errors are those of
// k8s.io/apimachinery/pkg/api/errors, so callers test them with
// apierrors.IsNotFound and so on. All methods are safe for concurrent use. None
// retries.
type API interface {
	// Get reads the object with obj's name and namespace into obj.
	Get(ctx context.Context, obj Object) error
	// List reads into list (*corev1.NodeList, …) the objects of the namespace
	// that match the label selector. Either may be empty, which matches all. It
	// leaves out managedFields, and the images in the status of Nodes.
	List(ctx context.Context, list runtime.Object, namespace, selector string) error
	// Put creates the object, or changes the fields that are set (server-side
	// apply, KEP-555, with field manager "hactl" and force).
	Put(ctx context.Context, obj Object) error
	// Create creates the object. The error satisfies apierrors.IsAlreadyExists if
	// it exists. Unlike Put, it needs only the right to create.
	Create(ctx context.Context, obj Object) error
	// Update replaces the object. The error satisfies apierrors.IsConflict if
	// obj's resourceVersion is not the latest. Of a CertificateSigningRequest, it
	// replaces the metadata and the conditions, with which requests are approved and denied.
	Update(ctx context.Context, obj Object) error
	// Delete deletes the object. The error satisfies apierrors.IsNotFound if
	// the object does not exist. A pod whose DeletionGracePeriodSeconds is zero goes at once.
	Delete(ctx context.Context, obj Object) error
	// Evict deletes the pod, unless a PodDisruptionBudget forbids that for now: then
	// the error satisfies apierrors.IsTooManyRequests. If pod has a UID, only the pod
	// with that UID is deleted.
	Evict(ctx context.Context, pod *corev1.Pod) error
	// Watch sends after each change to objects of obj's kind in its namespace,
	// with its name if that is set, until ctx ends. A slow receiver may miss
	// changes, but never the last one. Watch reconnects if the connection
	// breaks.
	Watch(ctx context.Context, obj Object) (<-chan struct{}, error)
	// Raw gets a path such as /readyz?verbose. It returns the body even with
	// an error status.
	Raw(ctx context.Context, path string) ([]byte, error)
}

// NodeMetaList is a list of Nodes with nothing but their metadata, which the server
// sends in a tenth of the size of a NodeList.
type NodeMetaList struct {
	metav1.PartialObjectMetadataList
}

// NodeReady says whether the node's condition Ready is true.
func NodeReady(n corev1.Node) bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}
