package check

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// awaitProvider gives a cloud provider some time if cluster DNS waits for one. If no Node is initialized then, it reports
// DNS as broken, so that nobody tries it for minutes.
func (s *starter) awaitProvider(ctx context.Context) error {
	if s.OwnNode || s.Setup.NoDNS != "" || !crashlog.AllUninitialized(s.cluster.nodes) || s.dnsIsReady(ctx) {
		return nil
	}
	limit := min(crashlog.Patience, s.Limit)
	if s.hasProviderPod(ctx) {
		limit = s.catchUp()
	}
	isInitialized := func(ctx context.Context) (bool, string, error) {
		var nodes corev1.NodeList
		err := s.API.List(ctx, &nodes, "", "")
		return err == nil && !crashlog.AllUninitialized(nodes.Items), crashlog.Uninitialized, nil
	}
	err := wait.For(ctx, limit, wait.Condition{What: "a node takes cluster DNS", Remote: true, Check: isInitialized})
	if _, late := errors.AsType[*wait.TimeoutError](err); !late {
		if err == nil {
			s.cluster, err = s.survey(ctx)
		}
		return err
	}
	s.Setup.NoDNS = "no node takes a pod of cluster DNS"
	s.cluster.dns = netip.AddrPort{}
	s.saw(Path{Kind: DNS}.with(Broken, s.Setup.NoDNS))
	return nil
}

// hasProviderPod reports whether a pod may be a cloud provider, which may still have to pull its image.
func (s *starter) hasProviderPod(ctx context.Context) bool {
	var pods corev1.PodList
	if s.API.List(ctx, &pods, "", "") != nil {
		return true
	}
	forTheTaint := func(t corev1.Toleration) bool { return t.Key == nodeinfo.UninitializedTaint }
	return slices.ContainsFunc(pods.Items, func(p corev1.Pod) bool {
		return slices.ContainsFunc(p.Spec.Tolerations, forTheTaint) || p.Spec.NodeName != "" && strings.Contains(p.Name, "cloud")
	})
}

func providerCause() Cause {
	return Cause{Breaks: []Kind{Scheduling, DNS, NodeToService}, What: crashlog.Uninitialized}.with(
		faults.Say("install the provider's controller manager, or see its log; a cluster file names its chart in cloudProvider"))
}

// proxyPause is the time between two searches for pod networks behind kube-proxy.
const proxyPause = 5 * time.Second

// proxyWatch follows the nodes whose pod network is not ready while their kube-proxy keeps exiting. Most pod networks reach
// the API through a Service.
type proxyWatch struct {
	api      kube.API
	searched time.Time
	// since has the time at which each node was first found so, and exiting has its pod of kube-proxy if it still is.
	since   map[string]time.Time
	exiting map[string]corev1.Pod
}

func newProxyWatch(api kube.API) *proxyWatch {
	return &proxyWatch{api: api, searched: time.Now(), since: map[string]time.Time{}, exiting: map[string]corev1.Pod{}}
}

func (w *proxyWatch) search(ctx context.Context) {
	var sets appsv1.DaemonSetList
	if time.Since(w.searched) < proxyPause || w.api.List(ctx, &sets, "", "") != nil {
		return
	}
	unready := unreadyAgents(ctx, w.api, sets.Items)
	if ctx.Err() != nil {
		return
	}
	w.searched = time.Now()
	clear(w.exiting)
	lacksNetwork := map[string]bool{}
	for _, p := range unready {
		lacksNetwork[p.Spec.NodeName] = lacksNetwork[p.Spec.NodeName] || writesCNI(p.Spec)
	}
	for _, p := range unready {
		node := p.Spec.NodeName
		isProxy := p.Namespace == metav1.NamespaceSystem && p.Labels["k8s-app"] == proxyName
		if isProxy && lacksNetwork[node] && crashlog.KeepsExiting(p) != "" {
			w.exiting[node] = p
			if w.since[node].IsZero() {
				w.since[node] = w.searched
			}
		}
	}
}

// behind returns what the pods of a node wait behind, or "".
func (w *proxyWatch) behind(node string) string {
	p, found := w.exiting[node]
	if !found {
		return ""
	}
	return "its pod network waits behind kube-proxy, which " + crashlog.KeepsExiting(p)
}

// mayRecover is false for a node that has waited behind kube-proxy for long enough.
func (w *proxyWatch) mayRecover(node string) bool {
	return w.behind(node) == "" || time.Since(w.since[node]) < crashlog.Patience
}

// status names the first of these nodes that waits behind kube-proxy, as the end of a line.
func (w *proxyWatch) status(nodes []string) string {
	for _, node := range nodes {
		if why := w.behind(node); why != "" {
			return "; " + node + ": " + why
		}
	}
	return ""
}

// causes returns one for each of these nodes that waits behind kube-proxy.
func (w *proxyWatch) causes(nodes []string) (list []Cause) {
	for _, node := range nodes {
		if why := w.behind(node); why != "" {
			list = append(list, Cause{Node: node, Breaks: []Kind{PodStart}, What: why}.with(logCommand(w.exiting[node])))
		}
	}
	return list
}
