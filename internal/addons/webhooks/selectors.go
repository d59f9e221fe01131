package webhooks

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

// mostNamespaces is how many an effect names.
const mostNamespaces = 3

// effectOf says what a webhook without a server does to requests, "" if it applies to none. It must have a rule.
func effectOf(ctx context.Context, api kube.API, hook admissionv1.ValidatingWebhook) string {
	const unknown = "it has selectors or conditions, so it is not known whether any request needs it"
	effect := refusalBy(hook.Rules[0])
	if selects(hook.NamespaceSelector) {
		namespaces, err := selectedNamespaces(ctx, api, hook.NamespaceSelector)
		// That selector does not apply to objects outside namespaces (admissionregistration.k8s.io/v1).
		outside := slices.IndexFunc(hook.Rules, func(r admissionv1.RuleWithOperations) bool { return leavesNamespaces(ctx, api, r.Rule) })
		switch {
		case err != nil:
			return unknown
		case outside >= 0:
			effect = refusalBy(hook.Rules[outside]) + ", except in namespaces that it does not select"
		case len(namespaces) == 0:
			return ""
		default:
			effect += " in " + report.Names(namespaces, mostNamespaces)
		}
	}
	if selects(hook.ObjectSelector) || len(hook.MatchConditions) > 0 {
		return unknown
	}
	return effect
}

func refusalBy(r admissionv1.RuleWithOperations) string {
	return fmt.Sprintf("so the API refuses %v of %v", r.Operations, r.Resources)
}

// selects reports whether a selector of a webhook leaves anything out.
func selects(s *metav1.LabelSelector) bool {
	return s != nil && len(s.MatchLabels)+len(s.MatchExpressions) > 0
}

func selectedNamespaces(ctx context.Context, api kube.API, s *metav1.LabelSelector) (names []string, _ error) {
	selector, err := metav1.LabelSelectorAsSelector(s)
	if err != nil {
		return nil, err
	}
	var list corev1.NamespaceList
	if err := api.List(ctx, &list, "", ""); err != nil {
		return nil, err
	}
	for _, n := range list.Items {
		if selector.Matches(labels.Set(n.Labels)) {
			names = append(names, n.Name)
		}
	}
	return names, nil
}

// leavesNamespaces reports whether a rule may match objects that belong to no namespace.
func leavesNamespaces(ctx context.Context, api kube.API, r admissionv1.Rule) bool {
	if r.Scope != nil && *r.Scope == admissionv1.NamespacedScope {
		return false
	}
	hasWildcard := slices.ContainsFunc(r.Resources, func(name string) bool { return strings.HasPrefix(name, "*") })
	if hasWildcard || slices.Contains(r.APIGroups, "*") {
		return true
	}
	isOutside := func(resource metav1.APIResource) bool {
		isNamed := slices.Contains(r.Resources, resource.Name) || slices.Contains(r.Resources, resource.Name+"/*")
		return isNamed && !resource.Namespaced && resource.Kind != "Namespace"
	}
	return slices.ContainsFunc(r.APIGroups, func(group string) bool { return slices.ContainsFunc(resourcesOf(ctx, api, group), isOutside) })
}

// resourcesOf returns those of a group's preferred version, and none after an error.
func resourcesOf(ctx context.Context, api kube.API, group string) []metav1.APIResource {
	at := "/api/v1"
	if group != "" {
		var g metav1.APIGroup
		if strings.Contains(group, "/") || read(ctx, api, path.Join("/apis", group), &g) != nil {
			return nil
		}
		at = path.Join("/apis", g.PreferredVersion.GroupVersion)
	}
	var list metav1.APIResourceList
	_ = read(ctx, api, at, &list) // the list stays empty
	return list.APIResources
}

func read[T metav1.APIGroup | metav1.APIResourceList](ctx context.Context, api kube.API, at string, into *T) error {
	data, err := api.Raw(ctx, at)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}
