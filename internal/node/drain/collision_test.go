package drain_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain/draintest"
)

// systemAPI shows a cluster's applications in kube-system, where it may have DNS pods with the labels of one.
type systemAPI struct {
	draintest.API
	hasNodeDNS bool
}

func (a systemAPI) Raw(ctx context.Context, path string) ([]byte, error) {
	if a.hasNodeDNS && strings.HasSuffix(path, "/kube-system/daemonsets/hactl-node-dns") {
		return []byte(`{"spec": {"template": {"metadata": {"labels": {"app": "coredns", "hactl.io/node-dns": "true"}}}}}`), nil
	}
	data, err := a.API.Raw(ctx, strings.Replace(path, "/kube-system", "/"+draintest.Namespace, 1))
	text := strings.ReplaceAll(string(data), `"`+draintest.Namespace+`"`, `"kube-system"`)
	if strings.Contains(path, "poddisruptionbudgets") {
		text = strings.Replace(text, `"spec":{`, `"spec":{"maxUnavailable":1,`, 1)
	}
	return []byte(text), err
}

func TestADrainNamesTheCollisionWithNodeDNS(t *testing.T) {
	for _, hasNodeDNS := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(&draintest.App{Name: "coredns", Replicas: 2, MinAvailable: 2})
			s.drain.API = systemAPI{draintest.API{Cluster: s.Cluster}, hasNodeDNS}
			code, text := s.evict(t.Context())
			// The drain says it before it waits, and when it gives up.
			named := strings.Count(text, "kubectl -n kube-system patch poddisruptionbudget/coredns") == 2
			advisesReplicas := strings.Contains(strings.ToLower(text), "add replicas")
			if code != faults.CodeTimeout || named != hasNodeDNS || advisesReplicas == hasNodeDNS {
				t.Errorf("with the DaemonSet: %t; exit code %d:\n%s", hasNodeDNS, code, text)
			}
		})
	}
}
