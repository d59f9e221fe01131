package check

import (
	"testing"
	"testing/synctest"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestANewServiceNeedsTheControllersSlice(t *testing.T) {
	for pause, isBroken := range map[time.Duration]bool{0: false, time.Minute: false, time.Hour: true} {
		synctest.Test(t, func(t *testing.T) {
			api := kubetest.NewMemory()
			s := &starter{Task: &Task{API: api, Limit: 5 * time.Minute}, cluster: &survey{}}
			s.Setup = Setup{ID: "run", Namespace: "kube-system"}
			write := func(name string) {
				meta := metav1.ObjectMeta{Namespace: "kube-system", Name: name, Labels: map[string]string{discoveryv1.LabelServiceName: "run"}}
				if err := api.Create(t.Context(), &discoveryv1.EndpointSlice{ObjectMeta: meta}); err != nil {
					t.Error(err)
				}
			}
			write("run")
			controller := time.AfterFunc(pause, func() { write("run-x7k2p") })
			defer controller.Stop()
			if paths := s.awaitBackends(t.Context()); (len(paths) > 0) != isBroken {
				t.Errorf("after a pause of %s: %+v", pause, paths)
			}
		})
	}
}
