package kube

import (
	"net/http"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestForbiddenUpdateOfStaleNodeIsConflict(t *testing.T) {
	api := clientOf(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodGet {
			_, _ = w.Write([]byte(`{"apiVersion":"v1","kind":"Node","metadata":{"name":"worker-1","resourceVersion":"8"}}`))
			return
		}
		w.WriteHeader(http.StatusForbidden)
		_, _ = w.Write([]byte(`{"apiVersion":"v1","kind":"Status","status":"Failure","reason":"Forbidden","code":403}`))
	})
	for version, want := range map[string]metav1.StatusReason{"7": metav1.StatusReasonConflict, "8": metav1.StatusReasonForbidden} {
		n := node("worker-1")
		n.ResourceVersion = version
		err := api.Update(t.Context(), n)
		if got := apierrors.ReasonForError(err); got != want {
			t.Errorf("an update of version %s: %v, want %s", version, err, want)
		}
	}
}
