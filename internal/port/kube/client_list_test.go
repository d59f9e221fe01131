package kube

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// protobuf encodes an object as an API server does.
func protobuf(t *testing.T, kind string, obj interface{ Marshal() ([]byte, error) }) []byte {
	t.Helper()
	raw, err := obj.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	envelope := runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: "v1", Kind: kind}, Raw: raw}
	data, err := envelope.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return append([]byte("k8s\x00"), data...)
}

// TestListProtobuf: lists come as Protocol Buffers, without what takes most of their space, or
// as metadata only. An error comes in the same form.
func TestListProtobuf(t *testing.T) {
	api := clientOf(t, func(w http.ResponseWriter, r *http.Request) {
		accept := r.Header.Get("Accept")
		if !strings.HasPrefix(accept, "application/vnd.kubernetes.protobuf") {
			t.Errorf("Accept is %q", accept)
		}
		if r.URL.Path != "/api/v1/nodes" {
			w.WriteHeader(http.StatusForbidden)
			_, _ = w.Write(protobuf(t, "Status", &apierrors.NewForbidden(corev1.Resource("pods"), "", errors.New("no")).ErrStatus))
			return
		}
		meta := metav1.ObjectMeta{Name: "first", Labels: map[string]string{"a": "b"}, ManagedFields: []metav1.ManagedFieldsEntry{{Manager: "kubelet"}}}
		next := metav1.ListMeta{Continue: "next"}
		if r.URL.Query().Get("continue") == "next" {
			meta.Name, next = "second", metav1.ListMeta{ResourceVersion: "7"}
		}
		if strings.Contains(accept, "as=PartialObjectMetadataList") {
			_, _ = w.Write(protobuf(t, "PartialObjectMetadataList", &metav1.PartialObjectMetadataList{ListMeta: next, Items: []metav1.PartialObjectMetadata{{ObjectMeta: meta}}}))
			return
		}
		n := corev1.Node{ObjectMeta: meta, Status: corev1.NodeStatus{Images: []corev1.ContainerImage{{SizeBytes: 1}}, Phase: corev1.NodeRunning}}
		_, _ = w.Write(protobuf(t, "NodeList", &corev1.NodeList{ListMeta: next, Items: []corev1.Node{n}}))
	})
	nodes, metadata := &corev1.NodeList{}, &NodeMetaList{}
	if err := errors.Join(api.List(t.Context(), nodes, "", ""), api.List(t.Context(), metadata, "", "")); err != nil {
		t.Fatal(err)
	}
	if len(nodes.Items) != 2 || len(metadata.Items) != 2 || nodes.ResourceVersion != "7" {
		t.Fatalf("%d nodes, %d with metadata only, version %q", len(nodes.Items), len(metadata.Items), nodes.ResourceVersion)
	}
	for i, name := range []string{"first", "second"} {
		n, m := nodes.Items[i], metadata.Items[i]
		if n.Name != name || n.Status.Phase != corev1.NodeRunning || n.Status.Images != nil || n.ManagedFields != nil {
			t.Errorf("node %d is %+v", i, n)
		}
		if m.Name != name || m.Labels["a"] != "b" || m.ManagedFields != nil {
			t.Errorf("the metadata of node %d is %+v", i, m)
		}
	}
	if err := api.List(t.Context(), &corev1.PodList{}, "", ""); !apierrors.IsForbidden(err) {
		t.Errorf("a forbidden list gives %v", err)
	}
}
