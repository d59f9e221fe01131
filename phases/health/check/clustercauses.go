package check

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/machine/proxyenv"
	"github.com/hactl/hactl/internal/report"
)

// clusterCauses returns what the API shows that can break paths. What cannot be read is left out.
func (s *starter) clusterCauses(ctx context.Context) []Cause {
	return slices.Concat(s.agentCauses(ctx), s.dnsCauses(ctx), s.policyCauses(ctx), s.vendorPolicyCauses(ctx),
		s.cluster.nodeCauses(), s.proxyCauses(ctx), certificateCauses(ctx, s.API, s.Setup.Paths))
}

func (s *starter) agentCauses(ctx context.Context) (causes []Cause) {
	var sets appsv1.DaemonSetList
	if s.API.List(ctx, &sets, "", "") != nil {
		return nil
	}
	unready := unreadyAgents(ctx, s.API, sets.Items)
	causes = append(findMissingRanges(ctx, s.API, unready).causes(), s.unseenGuardCauses(sets.Items)...)
	for _, p := range unready {
		if !s.cluster.isOff(p.Spec.NodeName) { // that explains the pod, and hides its log
			causes = append(causes, agentCause(p).asSymptom())
		}
	}
	for _, set := range sets.Items {
		var pods corev1.PodList
		if !isNetworkAgent(set.Namespace, set.Spec.Template.Labels, set.Spec.Template.Spec) || int(set.Status.CurrentNumberScheduled) >= len(s.cluster.nodes) ||
			s.API.List(ctx, &pods, set.Namespace, metav1.FormatLabelSelector(set.Spec.Selector)) != nil {
			continue
		}
		has := map[string]bool{}
		for _, p := range pods.Items {
			has[p.Spec.NodeName] = true
		}
		for _, node := range s.Setup.Nodes {
			if !has[node] {
				causes = append(causes, Cause{
					Node: node, Breaks: append(podTraffic(), PodStart), What: "it has no pod of " + set.Name,
				}.with(faults.AnyControlPlane.Look("see the selector and the tolerations",
					"kubectl -n "+set.Namespace+" describe daemonset "+set.Name)))
			}
		}
	}
	return causes
}

// lacksPodNetwork reports whether no node has one, and none is being installed.
func (s *starter) lacksPodNetwork(ctx context.Context) bool {
	var sets appsv1.DaemonSetList
	return !slices.ContainsFunc(s.cluster.nodes, hasNetworkReady) && s.api.List(ctx, &sets, "", "") == nil &&
		!slices.ContainsFunc(sets.Items, func(d appsv1.DaemonSet) bool { return writesCNI(d.Spec.Template.Spec) })
}

func hasNetworkReady(n corev1.Node) bool {
	return !slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return strings.Contains(c.Message, "NetworkPluginNotReady")
	})
}

const allowDNS = "let it allow port 53 from all pods, and DNS's own connections to the API"

// policiesOn names the policies that select a pod, other than the check's own.
func (s *starter) policiesOn(ctx context.Context, namespace string, pod labels.Set) string {
	var policies networkingv1.NetworkPolicyList
	_ = s.API.List(ctx, &policies, namespace, "")
	var names []string
	for _, p := range policies.Items {
		selector, err := metav1.LabelSelectorAsSelector(&p.Spec.PodSelector)
		if err == nil && selector.Matches(pod) && p.Labels[runLabel] != s.Setup.ID {
			names = append(names, namespace+"/"+p.Name)
		}
	}
	return report.Names(names, report.Most)
}

// policyCauses also notes the policies that apply to the test pods, and to ordinary ones.
func (s *starter) policyCauses(ctx context.Context) (causes []Cause) {
	own := labels.Set{runLabel: s.Setup.ID}
	s.Setup.Isolated = s.policiesOn(ctx, s.Setup.Namespace, own)
	if s.Setup.Isolated != "" {
		s.Setup.Notes = append(s.Setup.Notes, "NetworkPolicy "+s.Setup.Isolated+" applies to the test pods")
	}
	if namespace := s.ordinaryJob().Namespace; namespace != s.Setup.Namespace && !s.OwnNode {
		if names := s.policiesOn(ctx, namespace, own); names != "" {
			s.Setup.Notes = append(s.Setup.Notes, "NetworkPolicy "+names+" applies to ordinary pods, but not to the test pods; to try it: --namespace "+namespace)
		}
	}
	if names := s.policiesOn(ctx, metav1.NamespaceSystem, labels.Set{"k8s-app": dnsName}); names != "" {
		causes = append(causes, Cause{
			Breaks: []Kind{DNS, NodeToService}, What: "NetworkPolicy " + names + " applies to cluster DNS",
			Fix: say(allowDNS),
		})
	}
	return causes
}

func (c *survey) nodeCauses() (causes []Cause) {
	if crashlog.AllUninitialized(c.nodes) {
		causes = append(causes, providerCause())
	} else if !slices.ContainsFunc(c.nodes, takesOrdinaryPods) {
		causes = append(causes, Cause{
			Breaks: []Kind{Scheduling}, What: "no node takes ordinary pods",
		}.with(faults.AnyControlPlane.Run("join a worker, or run pods on the control planes",
			"kubectl taint nodes --all "+controlPlaneRole+"-")))
	}
	address := func(n corev1.Node) string { return cmp.Or(append(roster.Addresses(&n), "")...) }
	for _, same := range groupBy(c.nodes, address) {
		for _, n := range same {
			if len(same) > 1 && address(n) != "" {
				causes = append(causes, Cause{
					Node: n.Name, Breaks: append(podTraffic(), Kubelet),
					What: fmt.Sprintf("%d nodes have the address %s", len(same), textfile.Foreign(address(n))),
					Fix:  say("give each kubelet the address at which the others reach it: --node-ip in /var/lib/kubelet/kubeadm-flags.env"),
				})
			}
			for _, condition := range n.Status.Conditions {
				if bad := (condition.Type == corev1.NodeReady) != (condition.Status == corev1.ConditionTrue); bad {
					causes = append(causes, Cause{
						Node: n.Name, Breaks: []Kind{PodStart, Scheduling}, Symptom: true,
						What: textfile.Foreign(fmt.Sprintf("%s is %s: %s", condition.Type, condition.Status, condition.Message)),
					}.with(faults.Here.Look("see what its kubelet says", kubeletLog)))
					break
				}
			}
		}
	}
	return causes
}

// proxyCauses finds API servers that would send their requests for nodes or pods to an HTTP proxy.
func (s *starter) proxyCauses(ctx context.Context) (causes []Cause) {
	var targets []string
	for _, n := range s.cluster.nodes {
		targets = append(targets, roster.Addresses(&n)...)
	}
	for _, pod := range s.Setup.Pods {
		targets = append(targets, pod.Addresses[0].String())
	}
	servers, _ := roster.Pods(ctx, s.API, roster.APIServer)
	for _, p := range servers {
		var environ []string
		for _, c := range p.Spec.Containers {
			for _, v := range c.Env {
				environ = append(environ, v.Name+"="+v.Value)
			}
		}
		var proxy *url.URL
		if i := slices.IndexFunc(targets, func(to string) bool { proxy = proxyenv.For(environ, to); return proxy != nil }); i >= 0 {
			causes = append(causes, Cause{
				Node: p.Spec.NodeName, Breaks: []Kind{Kubelet, APIToPod},
				What: textfile.Foreign("its API server reaches " + targets[i] + " through the proxy " + proxy.Host),
				Fix:  say("add the networks of the nodes, pods and Services to no_proxy in /etc/kubernetes/manifests/kube-apiserver.yaml"),
			})
		}
	}
	return causes
}
