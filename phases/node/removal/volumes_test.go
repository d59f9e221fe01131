package removal_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The controller detaches the volumes of a Node that has the taint, and only while that Node exists.
func TestVolumesOfALostNode(t *testing.T) {
	for _, poweredOff := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "w-1")
			node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "w-1"}}
			node.Status.VolumesAttached = []corev1.AttachedVolume{{Name: "kubernetes.io/csi/disks.example.com^one"}}
			w.set(node)
			detached := make(chan bool, 1)
			time.AfterFunc(30*time.Second, func() {
				err := w.api.Get(t.Context(), node)
				tainted := err == nil && slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeOutOfService })
				if tainted {
					node.Status.VolumesAttached = nil
					w.set(node)
				}
				detached <- tainted
			})
			w.task.PoweredOff = poweredOff
			warnings, err := w.run(t.Context())
			warned := strings.Contains(strings.Join(warnings, "\n"), "six minutes")
			if got := <-detached; err != nil || got != poweredOff || warned == poweredOff {
				t.Errorf("powered off %v: detached %v, %q, %v", poweredOff, got, warnings, err)
			}
		})
	}
}
