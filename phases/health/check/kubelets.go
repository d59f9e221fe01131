package check

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

// mostKubelets are asked in one status, which has seconds for any number of nodes.
const mostKubelets = 50

const kubeletLog = "journalctl -u kubelet -n 50"

// UnreachableKubelets asks the kubelets of Ready nodes for their health, through the API server. It
// takes at most the limit. In a large cluster it asks a part, which moves on with the time.
func UnreachableKubelets(ctx context.Context, api kube.API, nodes []string, limit time.Duration) []faults.Finding {
	isPart := len(nodes) > mostKubelets
	if isPart {
		from := int(time.Now().Unix()) * mostKubelets % len(nodes)
		nodes = slices.Concat(nodes[from:], nodes[:from])[:mostKubelets]
	}
	asking, cancel := context.WithTimeout(ctx, limit*4/5)
	defer cancel()
	errs := make([]error, len(nodes))
	var group sync.WaitGroup
	for i, node := range nodes {
		group.Go(func() { errs[i] = askKubelet(asking, api, node) })
	}
	// Silence says something about a kubelet only if the API server answers a later request first.
	control := make(chan error, 1)
	late := time.AfterFunc(limit/2, func() {
		_, err := api.Raw(asking, "/api/v1/namespaces/default")
		control <- err
	})
	group.Wait()
	slow := ctx.Err()
	if !late.Stop() {
		slow = <-control
	}
	var names []string
	refused := map[string]string{}
	why, silent := "", false
	for i, err := range errs {
		switch {
		case errors.Is(err, context.DeadlineExceeded) && slow == nil:
			err, silent = fmt.Errorf("no answer within %s", limit*4/5), true
		case notReached(err) && failsInTLS(err.Error()):
			refused[nodes[i]] = afterColon(err.Error(), "service: ")
			continue
		case notReached(err):
		default:
			continue
		}
		names, why = append(names, nodes[i]), afterColon(err.Error(), "service: ")
	}
	findings := certificateFindings(ctx, api, refused)
	if len(names) == 0 {
		return findings
	}
	f := unreached(why, names...).With(
		faults.AnyControlPlane.Look("check that port 10250/tcp is open there, and the node's address", "kubectl get nodes -o wide"),
		faults.Here.Look("look for the cause", "hactl check"))
	if !isPart {
		f.Affected = names
	}
	if silent {
		f = f.With(faults.Here.Run("some checks ran out of time. If the node is only slow, wait longer", "hactl status --timeout 30s"))
	}
	return append(findings, f)
}

func unreached(why string, nodes ...string) faults.Finding {
	return faults.Finding{
		Code: faults.KubeletDown, Node: onlyNode(nodes), Why: textfile.Foreign(why),
		What: "the API server does not reach the kubelet of " + listNodes(nodes) + ", so logs and exec fail there",
	}
}

func notReached(err error) bool {
	return apierrors.IsServiceUnavailable(err) && strings.Contains(err.Error(), "error trying to reach")
}

// askKubelet returns only an error that repeats. An API server whose client certificate was renewed
// closes its connections to the kubelets when it first uses the new one.
func askKubelet(ctx context.Context, api kube.API, node string) (err error) {
	const tries, pause = 4, 100 * time.Millisecond
	for range tries {
		if _, err = api.Raw(ctx, "/api/v1/nodes/"+node+"/proxy/healthz/ping"); !notReached(err) {
			break
		}
		time.Sleep(pause)
	}
	return err
}
