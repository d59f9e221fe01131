package podnetwork

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// await waits until nothing is pending, or kube-proxy keeps exiting: flannel and CoreDNS reach the API through a Service.
func (t *Task) await(ctx context.Context) error {
	var exitsSince time.Time
	err := wait.For(ctx, t.Config.Timeouts.ControlPlane, wait.Condition{
		What: "the pod network works", LimitName: "timeouts.controlPlaneComponentHealthCheck", Remote: true,
		Check: func(ctx context.Context) (bool, string, error) {
			pending := t.pending(ctx)
			if pending == "" {
				return true, "", nil
			}
			proxy := t.exitingProxy(ctx)
			if proxy == nil {
				return false, pending, nil
			}
			if exitsSince.IsZero() {
				exitsSince = time.Now()
			}
			if time.Since(exitsSince) >= crashlog.Patience {
				return false, "", t.proxyFault(ctx, *proxy)
			}
			return false, "it waits behind kube-proxy, which " + crashlog.KeepsExiting(*proxy), nil
		},
	})
	if timeout, is := errors.AsType[*wait.TimeoutError](err); is {
		if why := t.pendingController(ctx); why != "" {
			return faults.CodeTimeout.Fault("the policy controller does not work", errors.New(why)).
				With(netpolicy.LookAtPods(), faults.Say(netpolicy.GoOnWithout))
		}
		return faults.CodeTimeout.Fault("the pod network does not work", errors.New(timeout.Error()), append([]string{
			"see flannel's log: kubectl -n kube-system logs -l k8s-app=" + ObjectName,
			"see why pods do not start: kubectl -n kube-system events --types Warning",
		}, timeout.Fix()...)...)
	}
	return err
}

// exitingProxy returns this node's pod of kube-proxy if that keeps exiting, or nil.
func (t *Task) exitingProxy(ctx context.Context) *corev1.Pod {
	var pods corev1.PodList
	_ = t.API.List(ctx, &pods, metav1.NamespaceSystem, "k8s-app=kube-proxy") // pending reports the API's trouble
	for _, pod := range pods.Items {
		if pod.Spec.NodeName == t.Config.Node.Name && crashlog.KeepsExiting(pod) != "" {
			return &pod
		}
	}
	return nil
}

func (t *Task) proxyFault(ctx context.Context, proxy corev1.Pod) error {
	why := "it " + crashlog.KeepsExiting(proxy)
	if line := crashlog.LastLogLine(ctx, t.API.Raw, proxy); line != "" {
		why += "; its log ends with: " + line
	}
	return faults.CodeFailed.Fault("the pod network waits behind kube-proxy", errors.New(why)).With(
		faults.AnyControlPlane.Look("see why", "kubectl -n kube-system logs "+proxy.Name),
		faults.AnyControlPlane.Run("correct the machine or the KubeProxyConfiguration; then, to end the pod's back-off",
			"kubectl -n kube-system delete pod "+proxy.Name))
}

// pending returns what keeps pods on this node from running and resolving names, or "".
func (t *Task) pending(ctx context.Context) string {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Config.Node.Name}}
	if err := t.API.Get(ctx, node); err != nil {
		return textfile.Foreign(err.Error())
	}
	if why := t.unready(ctx, ObjectName, node.Name); why != "" {
		if node.Spec.PodCIDR == "" {
			why += "; it needs a pod range, and the Node has none"
		}
		return "flannel: " + why
	}
	if !kube.NodeReady(*node) {
		return "the node is not ready"
	}
	if slices.ContainsFunc(node.Spec.Taints, awaitsCloudProvider) {
		return ""
	}
	if why := t.pendingController(ctx); why != "" {
		return why
	}
	if t.Config.Cluster.DNS.Disabled || slices.ContainsFunc(t.Config.Node.Taints, repelsCoreDNS) {
		return ""
	}
	if why := t.unready(ctx, "kube-dns", ""); why != "" {
		return "CoreDNS: " + why
	}
	return ""
}

// awaitsCloudProvider recognizes the taint that keeps CoreDNS waiting for a cloud provider, whose
// chart can only come after this phase. Until then, the Node may also lack the address that the policy controller needs.
func awaitsCloudProvider(taint corev1.Taint) bool { return taint.Key == nodeinfo.UninitializedTaint }

// repelsCoreDNS reports whether a taint keeps CoreDNS waiting for another node.
func repelsCoreDNS(taint corev1.Taint) bool {
	tolerated := taint.Key == "CriticalAddonsOnly" ||
		taint.Key == "node-role.kubernetes.io/control-plane" && taint.Effect == corev1.TaintEffectNoSchedule
	return !tolerated && taint.Effect != corev1.TaintEffectPreferNoSchedule
}

// unready returns why no pod of an addon is ready on the node, or on any node for "".
func (t *Task) unready(ctx context.Context, addon, node string) string {
	var pods corev1.PodList
	if err := t.API.List(ctx, &pods, metav1.NamespaceSystem, "k8s-app="+addon); err != nil {
		return textfile.Foreign(err.Error())
	}
	why := "no pod yet"
	for _, pod := range pods.Items {
		if node != "" && pod.Spec.NodeName != node {
			continue
		}
		why = cmp.Or(crashlog.Unscheduled(pod), "not ready")
		for _, container := range pod.Status.ContainerStatuses {
			if container.Ready {
				return ""
			}
			if waiting := container.State.Waiting; waiting != nil {
				why = textfile.Foreign(strings.TrimSpace(waiting.Reason + " " + waiting.Message))
			}
		}
	}
	return why
}
