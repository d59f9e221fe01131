package publish

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func fetchBalancer(t *testing.T, api kube.API) (*config.LoadBalancer, error) {
	c := &config.Cluster{}
	err := FetchOwn(t.Context(), api, time.Second, c)
	if c.LoadBalancer != nil && c.RenewCertificates != config.On {
		t.Error("the renewal of certificates is lost")
	}
	return c.LoadBalancer, err
}

// What upload-config keeps of the load balancer is what a join finds.
func TestFetchLoadBalancer(t *testing.T) {
	task := newTask(t)
	if _, _, err := run(t, task, ConfigPhase()); err != nil {
		t.Fatal(err)
	}
	if got, err := fetchBalancer(t, task.API); got != nil || err != nil {
		t.Errorf("nothing is said: %+v %v", got, err)
	}
	want := &config.LoadBalancer{VirtualIP: netip.MustParseAddr("10.0.0.100"), Bits: 24, Interface: "eth1", RouterID: 7, Unicast: true, Check: "tcp"}
	task.Cluster.LoadBalancer, task.Cluster.RenewCertificates = want, config.On
	if _, _, err := run(t, task, ConfigPhase()); err != nil {
		t.Fatal(err)
	}
	got, err := fetchBalancer(t, task.API)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got, cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	task.Cluster.LoadBalancer, task.Cluster.RenewCertificates = nil, config.Unset
	if _, _, err := run(t, task, ConfigPhase()); err != nil {
		t.Fatal(err)
	}
	if got, err := fetchBalancer(t, task.API); got == nil || err != nil {
		t.Errorf("a file that does not say it has taken it away: %v", err)
	}

	var fault *faults.Fault
	if err := kube.Replace(t.Context(), task.API, time.Second, keptOwn.configMap([]byte("{"))); err != nil {
		t.Fatal(err)
	}
	if got, err := fetchBalancer(t, task.API); !errors.As(err, &fault) {
		t.Errorf("garbage: %+v %v, want a fault", got, err)
	}
}

// Who may not read it finds none: the right comes with the object.
func TestFetchLoadBalancerForbidden(t *testing.T) {
	api := kubetest.NewMemory()
	api.Intercept(func(kube.Verb, runtime.Object) error {
		return apierrors.NewForbidden(schema.GroupResource{Resource: "configmaps"}, keptOwn.name, nil)
	})
	if got, err := fetchBalancer(t, api); got != nil || err != nil {
		t.Errorf("%+v %v", got, err)
	}
}
