package check

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

const (
	// mostEvents are read in one request.
	mostEvents = "200"
	// recent is how old a failure may be, and lasting how long it must have gone on.
	recent  = 3 * time.Minute
	lasting = 30 * time.Second
)

// unreadyAgents returns the pods of the pod network and of kube-proxy that are not ready. It reads
// the pods of a DaemonSet only if that reports some.
func unreadyAgents(ctx context.Context, api kube.API, sets []appsv1.DaemonSet) (unready []corev1.Pod) {
	for _, set := range sets {
		var pods corev1.PodList
		if set.Status.NumberUnavailable == 0 || !isNetworkAgent(set.Namespace, set.Spec.Template.Labels, set.Spec.Template.Spec) ||
			api.List(ctx, &pods, set.Namespace, metav1.FormatLabelSelector(set.Spec.Selector)) != nil {
			continue
		}
		unready = append(unready, slices.DeleteFunc(pods.Items, ready)...)
	}
	return unready
}

// failure returns why a pod's container has failed, "" if none has.
func failure(p corev1.Pod) string {
	// A boot ends the containers together with their sandbox, and counts as a restart.
	lacksSandbox := slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReadyToStartContainers && c.Status == corev1.ConditionFalse
	})
	for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		waiting, ended := c.State.Waiting, c.State.Terminated
		switch {
		case waiting != nil && (strings.Contains(waiting.Reason, "BackOff") || strings.Contains(waiting.Reason, "Err")):
			return textfile.Foreign(waiting.Reason)
		case ended != nil && ended.ExitCode != 0 && c.RestartCount > 1 && !lacksSandbox:
			return "CrashLoopBackOff"
		}
	}
	return ""
}

// keepsFailing gives a first error some time. A kubelet that has just started refuses containers
// until it has read the Services, and tries again within 15 s.
func keepsFailing(p corev1.Pod, now time.Time) bool {
	if failure(p) == "" {
		return false
	}
	containers := slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses)
	return slices.ContainsFunc(containers, failsAgain) || now.Sub(containersUnreadySince(p)) >= lasting
}

// steadyRun is how long a container must have run for the kubelet to forget its earlier crashes.
const steadyRun = 10 * time.Minute

// failsAgain reports whether a container backs off, or has crashed once more. Restarts alone do not show that,
// because each boot counts as one. The runtime knows no reason for the end of a container that a power cut has ended.
func failsAgain(c corev1.ContainerStatus) bool {
	if waiting := c.State.Waiting; waiting != nil {
		return strings.HasSuffix(waiting.Reason, "BackOff")
	}
	ended := c.State.Terminated
	if ended == nil || ended.ExitCode == 0 || c.RestartCount <= 1 {
		return false
	}
	return ended.Reason != "Unknown" && ended.FinishedAt.Sub(ended.StartedAt.Time) < steadyRun
}

func logCommand(p corev1.Pod) faults.Action {
	return faults.AnyControlPlane.Look("see why", "kubectl -n "+p.Namespace+" logs --all-containers "+p.Name).Then("or describe the pod")
}

func appOf(p corev1.Pod) string {
	if p.Labels["k8s-app"] == dnsName {
		return dnsApp
	}
	return cmp.Or(strings.TrimSuffix(p.GenerateName, "-"), p.Name)
}

func agentCause(p corev1.Pod) Cause {
	breaks := append(podTraffic(), PodStart)
	if p.Labels["k8s-app"] == proxyName {
		breaks = append(serviceTraffic(), PodStart)
	}
	return Cause{
		Node: p.Spec.NodeName, Breaks: breaks,
		What: "the pod of " + appOf(p) + " does not work: " + cmp.Or(failure(p), "not ready"),
	}.with(logCommand(p))
}

// events returns the warnings that match a field selector, the newest first.
func events(ctx context.Context, api kube.API, collection, selector string) []corev1.Event {
	var list corev1.EventList
	data, err := api.Raw(ctx, collection+"?"+url.Values{"fieldSelector": {"type=Warning," + selector}, "limit": {mostEvents}}.Encode())
	if err != nil || json.Unmarshal(data, &list) != nil {
		return nil
	}
	slices.SortStableFunc(list.Items, func(a, b corev1.Event) int { return b.LastTimestamp.Compare(a.LastTimestamp.Time) })
	return list.Items
}

// lastWarning returns the latest about a pod, or about one of its containers.
func lastWarning(ctx context.Context, api kube.API, p *corev1.Pod, container string) string {
	for _, e := range events(ctx, api, "/api/v1/namespaces/"+p.Namespace+"/events", "involvedObject.name="+p.Name) {
		if container == "" || strings.Contains(e.InvolvedObject.FieldPath, "{"+container+"}") {
			return lastCause(e.Message)
		}
	}
	return ""
}

// lastCause drops what the kubelet and the runtime put before the reason, which would not fit in a line.
func lastCause(message string) string {
	if i := strings.LastIndex(message, "for sandbox "); i >= 0 {
		return "no sandbox: " + afterColon(message[i:], ": ")
	}
	return afterColon(message, " desc = ")
}

// FailingPods returns, without a change, the pods of DNS and of the network that keep failing or stay
// unready, and the nodes on which pods get no sandbox. What cannot be read is left out.
func FailingPods(ctx context.Context, api kube.API, now time.Time) Signals {
	var sets appsv1.DaemonSetList
	var dns corev1.PodList
	_ = api.List(ctx, &sets, "", "")
	_ = api.List(ctx, &dns, metav1.NamespaceSystem, dnsSelector)
	var findings []faults.Finding
	agents := unreadyAgents(ctx, api, sets.Items)
	// A new Node gets its range within seconds.
	settled := slices.DeleteFunc(slices.Clone(agents), func(p corev1.Pod) bool { return now.Sub(p.CreationTimestamp.Time) < lasting })
	if ranges := findMissingRanges(ctx, api, settled); len(ranges.pods) > 0 {
		findings = append(findings, ranges.finding())
		agents = slices.DeleteFunc(agents, ranges.explains)
	}
	failing := slices.DeleteFunc(slices.Concat(agents, dns.Items), func(p corev1.Pod) bool {
		return p.DeletionTimestamp != nil || !keepsFailing(p, now)
	})
	for _, pods := range groupBy(failing, appOf) {
		what := fmt.Sprintf("the pods of %s fail on %s: %s", appOf(pods[0]), nodesOf(pods), failure(pods[0]))
		findings = append(findings, aboutApp(pods, what, "").With(
			logCommand(pods[0]),
			faults.Here.Look("see what it breaks", "hactl check")))
	}
	essential := slices.Concat(agents, dns.Items)
	findings = slices.Concat(findings, stuckAgents(ctx, api, agents, now), withoutSandbox(ctx, api, now))
	findings = append(findings, lastinglyUnready(ctx, api, unexplained(essential, findings), now)...)
	return Signals{Findings: findings, Starting: stillStarting(ctx, api, essential, now)}
}

// stuckAgents returns the pods of the network that cannot mount a volume, so that no container of theirs ever fails.
func stuckAgents(ctx context.Context, api kube.API, agents []corev1.Pod, now time.Time) (findings []faults.Finding) {
	pending := slices.DeleteFunc(agents, func(p corev1.Pod) bool {
		return p.DeletionTimestamp != nil || p.Status.Phase != corev1.PodPending || failure(p) != "" || now.Sub(p.CreationTimestamp.Time) < lasting
	})
	for _, pods := range groupBy(pending, appOf) {
		p := pods[0]
		warnings := events(ctx, api, "/api/v1/namespaces/"+p.Namespace+"/events", "reason=FailedMount,involvedObject.name="+p.Name)
		if len(warnings) > 0 && lacksSandbox(p) {
			what := fmt.Sprintf("the pods of %s do not start on %s", appOf(p), nodesOf(pods))
			findings = append(findings, aboutApp(pods, what, p.Name+": "+textfile.Foreign(warnings[0].Message)).With(
				faults.AnyControlPlane.Look("see the events", "kubectl -n "+p.Namespace+" describe pod "+p.Name)))
		}
	}
	return findings
}

// PodNetworks returns the names of the DaemonSets that install a pod network, none if they cannot be read.
func PodNetworks(ctx context.Context, api kube.API) (names []string) {
	var sets appsv1.DaemonSetList
	_ = api.List(ctx, &sets, "", "")
	for _, set := range sets.Items {
		if writesCNI(set.Spec.Template.Spec) {
			names = append(names, set.Name)
		}
	}
	return names
}

func withoutSandbox(ctx context.Context, api kube.API, now time.Time) []faults.Finding {
	const mostPods = 20
	var stuck []corev1.Pod
	why, asked := "", map[string]bool{}
	for _, e := range events(ctx, api, "/api/v1/events", "reason=FailedCreatePodSandBox") {
		about := e.InvolvedObject
		if now.Sub(e.LastTimestamp.Time) > recent || asked[about.Name] || len(asked) == mostPods {
			continue
		}
		asked[about.Name] = true
		p := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: about.Name, Namespace: about.Namespace}}
		if api.Get(ctx, &p) != nil || p.DeletionTimestamp != nil || shapesItsSandbox(p) {
			continue
		}
		if now.Sub(p.CreationTimestamp.Time) > lasting && lacksSandbox(p) {
			stuck, why = append(stuck, p), cmp.Or(why, lastCause(e.Message))
		}
	}
	if len(stuck) == 0 {
		return nil
	}
	return []faults.Finding{aboutSandboxes(stuck, textfile.Foreign(why)).With(
		faults.AnyControlPlane.Look("see the events", "kubectl -n "+stuck[0].Namespace+" describe pod "+stuck[0].Name),
		faults.Here.Look("look for the cause", "hactl check"))}
}

func lacksSandbox(p corev1.Pod) bool {
	return (p.Status.Phase == corev1.PodPending || p.Status.Phase == corev1.PodRunning) &&
		slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == corev1.PodReadyToStartContainers && c.Status == corev1.ConditionFalse
		})
}

func nodesOf(pods []corev1.Pod) string { return listNodes(nodeNames(pods)) }

func nodeNames(pods []corev1.Pod) (names []string) {
	for _, p := range pods {
		names = append(names, p.Spec.NodeName)
	}
	return names
}

// onlyNode returns "" unless all names are the same.
func onlyNode(names []string) string {
	if len(slices.Compact(slices.Clone(names))) != 1 {
		return ""
	}
	return names[0]
}

func listNodes(names []string) string {
	return report.Names(slices.Compact(slices.Sorted(slices.Values(names))), report.Most)
}

// groupBy keeps the order in which the keys first occur.
func groupBy[T any, K comparable](list []T, key func(T) K) (groups [][]T) {
	index := map[K]int{}
	for _, item := range list {
		k := key(item)
		if _, seen := index[k]; !seen {
			index[k], groups = len(groups), append(groups, nil)
		}
		groups[index[k]] = append(groups[index[k]], item)
	}
	return groups
}
