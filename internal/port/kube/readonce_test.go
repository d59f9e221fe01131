package kube_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/hactl/hactl/internal/port/kube"
)

func TestReadOnce(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprintf(w, `{"metadata": {"resourceVersion": "%d"}}`, requests.Load())
	}))
	defer server.Close()
	once := kube.ReadOnce(t.Context())
	for i, step := range []struct {
		ctx              context.Context
		user, node, want string
	}{
		{once, "admin", "cp-1", ""}, {once, "admin", "cp-1", "2"}, {once, "admin", "cp-1", "2"},
		{once, "other", "cp-1", "3"}, {once, "admin", "cp-2", "4"}, {t.Context(), "admin", "cp-1", "5"},
	} {
		client := kube.NewClient(func(context.Context) (*rest.Config, error) {
			return &rest.Config{Host: server.URL, BearerToken: step.user}, nil
		})
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: step.node}}
		err := client.Get(step.ctx, node)
		if node.ResourceVersion != step.want {
			t.Errorf("read %d got answer %q and %v, want answer %q", i+1, node.ResourceVersion, err, step.want)
		}
	}
}
