package check

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
)

// whyNoDNS returns the reason not to try names, "" if they must resolve.
func (s *starter) whyNoDNS(ctx context.Context) string {
	switch {
	case s.OwnNode && !s.dnsIsReady(ctx):
		return "no pod of cluster DNS is ready, on any node"
	case s.DNSDisabled && !s.offersDNS(ctx):
		return "dns.disabled is set, and no Service has port 53"
	}
	return ""
}

func (s *starter) dnsIsReady(ctx context.Context) bool {
	var pods corev1.PodList
	err := s.api.List(ctx, &pods, metav1.NamespaceSystem, dnsSelector)
	return err != nil || slices.ContainsFunc(pods.Items, ready)
}

// offersDNS reports whether a Service of any name may be the cluster's name server.
func (s *starter) offersDNS(ctx context.Context) bool {
	var services corev1.ServiceList
	err := s.api.List(ctx, &services, "", "")
	return err != nil || slices.ContainsFunc(services.Items, func(service corev1.Service) bool {
		return slices.ContainsFunc(service.Spec.Ports, func(p corev1.ServicePort) bool { return p.Port == dnsPort })
	})
}

func (s *starter) dnsCauses(ctx context.Context) []Cause {
	var pods corev1.PodList
	if s.API.List(ctx, &pods, metav1.NamespaceSystem, dnsSelector) != nil {
		return nil
	}
	cause := Cause{Breaks: []Kind{DNS, NodeToService}}
	switch i := slices.IndexFunc(pods.Items, func(p corev1.Pod) bool { return !ready(p) }); {
	case len(pods.Items) == 0 && s.DNSDisabled: // repair leaves a disabled addon alone
		cause.What, cause.Vague = "dns.disabled is set, so the name server is not hactl's", true
		cause = cause.with(faults.AnyControlPlane.Look("see whether the Service with its address has pods",
			"kubectl get services,endpointslices -A")).asSymptom()
	case len(pods.Items) == 0:
		cause.What = "cluster DNS has no pods"
		cause = cause.with(faults.AnyControlPlane.Look("see its replicas", "kubectl -n kube-system get deployment coredns"))
		coreDNS := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "coredns"}}
		if apierrors.IsNotFound(s.API.Get(ctx, coreDNS)) {
			cause.What += ", and the Deployment coredns is missing"
			cause = cause.with(faults.AnyControlPlane.Run("hactl cluster repair, or on a control plane",
				"hactl init phase addon coredns"))
		}
	case i >= 0 && s.cluster.isOff(pods.Items[i].Spec.NodeName):
		node := pods.Items[i].Spec.NodeName
		cause.What = "a DNS pod is on " + node + ", whose kubelet does not report"
		cause = cause.with(faults.LookOn(node, "see what it says, on "+node, kubeletLog)).asSymptom()
	case i >= 0 && crashlog.Unscheduled(pods.Items[i]) != "" && !slices.ContainsFunc(pods.Items, isPlaced):
		if crashlog.AllUninitialized(s.cluster.nodes) { // which is a cause of its own
			return nil
		}
		cause.What = crashlog.Unscheduled(pods.Items[i])
		cause = cause.with(faults.AnyControlPlane.Look("see the taints and the free resources", "kubectl describe nodes"))
	case i >= 0:
		p := pods.Items[i]
		cause.What = fmt.Sprintf("the DNS pod %s does not work: %s", p.Name, cmp.Or(failure(p), "not ready"))
		cause = cause.with(logCommand(p)).asSymptom()
		if line := crashlog.LastLogLine(ctx, s.API.Raw, p); line != "" {
			cause.What += "; its log ends with: " + line
		}
	default:
		cause.Breaks = []Kind{DNS}
		cause.What, cause.Vague = "cluster DNS runs on "+nodesOf(pods.Items)+", so it needs the pod network to there", true
	}
	return []Cause{cause}
}

func isPlaced(p corev1.Pod) bool { return p.Spec.NodeName != "" }
