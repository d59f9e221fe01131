package membership_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// TestTurnForbidden: an API server that has just started forbids everything for a moment.
func TestTurnForbidden(t *testing.T) {
	for lasts, want := range map[time.Duration]bool{5 * time.Second: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			api, began := kubetest.NewMemory(), time.Now()
			api.Intercept(func(kube.Verb, runtime.Object) error {
				if time.Since(began) < lasts {
					return apierrors.NewForbidden(schema.GroupResource{Resource: "leases"}, "turn", errors.New("no"))
				}
				return nil
			})
			turn := membership.Turn{API: api, Name: "cp-1", What: "this node may change something", Limit: time.Minute}
			_, end, err := turn.Hold(t.Context())
			if (err == nil) != want || time.Since(began) > time.Minute {
				t.Errorf("forbidden for %s: %v after %s", lasts, err, time.Since(began))
			}
			if err == nil {
				end()
			}
		})
	}
}
