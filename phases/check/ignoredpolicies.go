package check

import (
	"context"
	"regexp"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/shared/report"
)

// enforcer matches the images that enforce NetworkPolicies beside flannel.
var enforcer = regexp.MustCompile(`calico|cilium|antrea|kube-router|network-polic`)

// IgnoredPolicies returns advice if the cluster has NetworkPolicies, and only flannel, which ignores them.
func IgnoredPolicies(ctx context.Context, api kube.API) []string {
	var policies networkingv1.NetworkPolicyList
	var sets appsv1.DaemonSetList
	if api.List(ctx, &policies, "", "") != nil || len(policies.Items) == 0 || api.List(ctx, &sets, "", "") != nil {
		return nil
	}
	flannel := false
	for _, set := range sets.Items {
		for _, c := range set.Spec.Template.Spec.Containers {
			if enforcer.MatchString(c.Image) {
				return nil
			}
			flannel = flannel || strings.Contains(c.Image, "flannel")
		}
	}
	if !flannel {
		return nil
	}
	var names []string
	for _, p := range policies.Items {
		names = append(names, p.Namespace+"/"+p.Name)
	}
	return []string{"flannel ignores NetworkPolicies, so these restrict no traffic: " + report.Names(names, 3) +
		". To enforce them, add a controller such as kube-network-policies."}
}
