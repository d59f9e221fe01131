package drain_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain/draintest"
)

// budgetAPI gives the budgets of a cluster metadata, and may answer each eviction with an error of its own.
type budgetAPI struct {
	draintest.API
	metadata string
	refusal  error
}

func (a budgetAPI) Raw(ctx context.Context, path string) ([]byte, error) {
	data, err := a.API.Raw(ctx, path)
	if err != nil || !strings.Contains(path, "poddisruptionbudgets") {
		return data, err
	}
	var list policyv1.PodDisruptionBudgetList
	err = json.Unmarshal(data, &list)
	for i := 0; i < len(list.Items) && err == nil; i++ {
		err = json.Unmarshal([]byte("{"+a.metadata+"}"), &list.Items[i].ObjectMeta)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(list)
}

func (a budgetAPI) Evict(ctx context.Context, p *corev1.Pod) error {
	if a.refusal != nil {
		return a.refusal
	}
	return a.API.Evict(ctx, p)
}

func writtenBy(manager string) string {
	return `"managedFields": [{"manager": "kube-controller-manager", "subresource": "status", "fieldsV1": {"f:status": {}}},
		{"manager": "` + manager + `", "fieldsV1": {"f:spec": {}}}]`
}

func TestWhoManagesABudget(t *testing.T) {
	const owned = `"ownerReferences": [{"kind": "Cluster", "name": "pg", "controller": true}]`
	busy := apierrors.NewTooManyRequests("slow down", 1)
	uncomputed := apierrors.NewTooManyRequests("later", 10)
	uncomputed.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: policyv1.DisruptionBudgetCause, Message: "not computed yet"}}
	for name, c := range map[string]struct {
		api            budgetAPI
		kubelet        string
		opens, ignored bool
		code           faults.Code
		says           string
		offers         bool
	}{
		"Owner":      {api: budgetAPI{metadata: owned}, code: faults.CodeTimeout, says: "is managed by the controller of Cluster pg"},
		"NoOwner":    {api: budgetAPI{metadata: writtenBy("longhorn-manager")}, code: faults.CodeTimeout, says: "is managed by longhorn-manager"},
		"Opens":      {api: budgetAPI{metadata: owned}, opens: true, says: "which the controller of Cluster pg manages"},
		"Kubectl":    {api: budgetAPI{metadata: writtenBy("kubectl-create")}, code: faults.CodeTimeout, says: "lose data", offers: true},
		"Helm":       {api: budgetAPI{metadata: writtenBy("helm")}, code: faults.CodeTimeout, says: "lose data", offers: true},
		"Unseen":     {kubelet: "w-1", code: faults.CodeTimeout, says: "who manages it"},
		"Decided":    {api: budgetAPI{metadata: owned}, ignored: true, says: "without waiting for that controller"},
		"Busy":       {api: budgetAPI{refusal: busy}, ignored: true, code: faults.CodeTimeout, says: "slow down"},
		"Uncomputed": {api: budgetAPI{refusal: uncomputed}, ignored: true, code: faults.CodeTimeout, says: "not computed yet"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := &draintest.App{Name: "db", Replicas: 1, MinAvailable: 1}
				s := newSite(db)
				c.api.API = draintest.API{Cluster: s.Cluster, Kubelet: c.kubelet}
				s.drain.API, s.drain.Limit = c.api, 90*time.Second
				if c.ignored {
					s.drain.Exceptions = "shop/db=ignore-budget"
				}
				if c.opens {
					time.AfterFunc(time.Minute, func() {
						s.Lock.Lock()
						defer s.Lock.Unlock()
						db.MinAvailable = 0
					})
				}
				code, text := s.evict(t.Context())
				if code != c.code || !strings.Contains(text, c.says) || strings.Contains(text, "=ignore-budget") != c.offers {
					t.Errorf("exit code %d, want %d and %q; an exception is to be offered: %t\n%s", code, c.code, c.says, c.offers, text)
				}
				if stayed := s.Hosts(db)[0] == "w-1"; stayed != (c.code != 0) {
					t.Errorf("the pod is on %s", s.Hosts(db))
				}
			})
		})
	}
}
