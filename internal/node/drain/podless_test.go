package drain

import (
	"errors"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// answering returns an API without pods, whose lists of workloads are empty except for one.
func answering(resource string, list func() ([]byte, error)) *kubetest.Memory {
	api := kubetest.NewMemory()
	for _, at := range []string{"/api/v1/pods", "/apis/apps/v1/deployments", "/apis/apps/v1/statefulsets", "/apis/apps/v1/daemonsets"} {
		api.HandleRaw(at, func() ([]byte, error) { return []byte("{}"), nil })
	}
	api.HandleRaw("/apis/apps/v1/"+resource, list)
	return api
}

func TestWorkloadsWithoutAnyPod(t *testing.T) {
	const (
		old     = `"creationTimestamp": "2027-01-01T11:59:00Z"`
		young   = `"creationTimestamp": "2027-01-01T11:59:01Z"`
		deleted = old + `, "deletionTimestamp": "2027-01-01T12:00:00Z"`
		one     = `"spec": {"replicas": 1}`
		quota   = `"conditions": [{"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"}]`
		unknown = "no pod has been created; see its events"
	)
	kinds := map[string]string{"deployments": "Deployment", "statefulsets": "StatefulSet", "daemonsets": "DaemonSet"}
	for name, c := range map[string]struct{ resource, metadata, rest, why string }{
		"a quota refuses them": {"deployments", young, one + `, "status": {` + quota + `}`, "its pods are refused: exceeded quota"},
		"a StatefulSet":        {"statefulsets", old, one, unknown},
		"a DaemonSet":          {"daemonsets", old, `"status": {"desiredNumberScheduled": 3}`, unknown},
		"it is new":            {"statefulsets", young, one, ""},
		"it is scaled to zero": {"deployments", old, `"spec": {"replicas": 0}`, ""},
		"it is being deleted":  {"deployments", deleted, one, ""},
		"it has some pods":     {"deployments", old, one + `, "status": {"replicas": 1, ` + quota + `}`, ""},
		"it fits no node":      {"daemonsets", old, `"status": {}`, ""},
		"it runs on a node":    {"daemonsets", old, `"status": {"desiredNumberScheduled": 3, "currentNumberScheduled": 1}`, ""},
	} {
		list := `{"items": [{"metadata": {"namespace": "shop", "name": "ledger", ` + c.metadata + `}, ` + c.rest + `}]}`
		census, err := TakeCensus(t.Context(), answering(c.resource, func() ([]byte, error) { return []byte(list), nil }), censusTime)
		var want []nodeinfo.UnreadyWorkload
		if c.why != "" {
			want = append(want, nodeinfo.UnreadyWorkload{Workload: kinds[c.resource] + " shop/ledger", Why: c.why})
		}
		if err != nil || !slices.Equal(census.Unready, want) {
			t.Errorf("%s: got %+v and %v, want %+v", name, census.Unready, err, want)
		}
	}
}

func TestCensusFailsIfTheWorkloadsAreUnknown(t *testing.T) {
	broken := errors.New("connection reset")
	_, err := TakeCensus(t.Context(), answering("statefulsets", func() ([]byte, error) { return nil, broken }), censusTime)
	if !errors.Is(err, broken) {
		t.Errorf("got %v", err)
	}
}
