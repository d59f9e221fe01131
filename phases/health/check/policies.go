package check

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/report"
)

// vendorKinds are the kinds of policy that pod networks add to that of Kubernetes. Calico serves
// its kinds in one of two groups, depending on how it was installed.
var vendorKinds = []struct {
	title string
	paths []string
}{
	{"Calico's GlobalNetworkPolicy", []string{"crd.projectcalico.org/v1/globalnetworkpolicies", "projectcalico.org/v3/globalnetworkpolicies"}},
	{"Calico's NetworkPolicy", []string{"crd.projectcalico.org/v1/networkpolicies", "projectcalico.org/v3/networkpolicies"}},
	{"CiliumClusterwideNetworkPolicy", []string{"cilium.io/v2/ciliumclusterwidenetworkpolicies"}},
	{"CiliumNetworkPolicy", []string{"cilium.io/v2/ciliumnetworkpolicies"}},
}

// mostPolicies of one kind are read.
const mostPolicies = "500"

// vendorPolicy is what the check reads of a policy of one of vendorKinds.
type vendorPolicy struct {
	Metadata struct{ Name, Namespace string }
	Spec     *policyRule
	// Specs are further rules of Cilium.
	Specs []policyRule

	kind string
}

// policyRule says which pods a policy applies to.
type policyRule struct {
	// These are Calico's, in a language of its own.
	Selector, NamespaceSelector, ServiceAccountSelector string
	// These are Cilium's.
	EndpointSelector, NodeSelector *metav1.LabelSelector
}

// selection says whether a policy applies to a pod.
type selection int

const (
	notSelected selection = iota
	maybeSelected
	selected
)

// vendorPolicies returns those that can be read.
func (s *starter) vendorPolicies(ctx context.Context) (all []vendorPolicy) {
	for _, kind := range vendorKinds {
		for _, path := range kind.paths {
			var list struct{ Items []vendorPolicy }
			data, err := s.API.Raw(ctx, "/apis/"+path+"?limit="+mostPolicies)
			if err != nil || json.Unmarshal(data, &list) != nil {
				continue
			}
			for _, p := range list.Items {
				p.kind = kind.title
				all = append(all, p)
			}
			break
		}
	}
	return all
}

func (p vendorPolicy) selects(namespace string, pod labels.Set) (result selection) {
	if p.Metadata.Namespace != "" && p.Metadata.Namespace != namespace {
		return notSelected
	}
	rules := p.Specs
	if p.Spec != nil {
		rules = append([]policyRule{*p.Spec}, rules...)
	}
	for _, rule := range rules {
		result = max(result, rule.selects(namespace, pod))
	}
	return result
}

func (r policyRule) selects(namespace string, pod labels.Set) selection {
	switch {
	case r.NodeSelector != nil: // a firewall of the hosts
		return maybeSelected
	case r.EndpointSelector != nil:
		return ciliumSelects(r.EndpointSelector, namespace, pod)
	}
	for _, selector := range []string{r.Selector, r.NamespaceSelector, r.ServiceAccountSelector} {
		if selector = strings.TrimSpace(selector); selector != "" && selector != "all()" {
			return maybeSelected
		}
	}
	return selected
}

// ciliumSelects knows the labels of the pod and the name of its namespace, but not the other labels
// that Cilium derives (docs.cilium.io/en/stable/security/policy/kubernetes).
func ciliumSelects(given *metav1.LabelSelector, namespace string, pod labels.Set) selection {
	const namespaceLabel = "io.kubernetes.pod.namespace"
	known, unknown := metav1.LabelSelector{}, false
	requirements := slices.Clone(given.MatchExpressions)
	for key, value := range given.MatchLabels {
		requirements = append(requirements, metav1.LabelSelectorRequirement{Key: key, Operator: metav1.LabelSelectorOpIn, Values: []string{value}})
	}
	for _, r := range requirements {
		r.Key = strings.TrimPrefix(strings.TrimPrefix(r.Key, "k8s:"), "any:")
		if strings.HasPrefix(r.Key, "io.cilium.") {
			unknown = true
		} else if strings.HasPrefix(r.Key, "reserved:") && r.Operator != metav1.LabelSelectorOpDoesNotExist {
			return notSelected
		} else if !strings.HasPrefix(r.Key, "reserved:") {
			known.MatchExpressions = append(known.MatchExpressions, r)
		}
	}
	selector, err := metav1.LabelSelectorAsSelector(&known)
	switch {
	case err == nil && !selector.Matches(labels.Merge(pod, labels.Set{namespaceLabel: namespace})):
		return notSelected
	case err != nil || unknown:
		return maybeSelected
	}
	return selected
}

// namePolicies names the policies that apply to a pod with just that certainty.
func namePolicies(policies []vendorPolicy, certainty selection, namespace string, pod labels.Set) string {
	var names []string
	for _, p := range policies {
		if p.selects(namespace, pod) == certainty {
			names = append(names, p.kind+" "+strings.TrimPrefix(p.Metadata.Namespace+"/"+p.Metadata.Name, "/"))
		}
	}
	return textfile.Foreign(report.Names(names, report.Most))
}

// vendorPolicyCauses is policyCauses for vendorKinds. A policy that only may apply excuses no
// broken path, because that could hide a broken network.
func (s *starter) vendorPolicyCauses(ctx context.Context) (causes []Cause) {
	policies := s.vendorPolicies(ctx)
	own := labels.Set{runLabel: s.Setup.ID}
	s.Setup.VendorPolicies = namePolicies(policies, selected, s.Setup.Namespace, own)
	if s.Setup.VendorPolicies != "" {
		s.Setup.Notes = append(s.Setup.Notes, s.Setup.VendorPolicies+" applies to the test pods")
	}
	if names := namePolicies(policies, maybeSelected, s.Setup.Namespace, own); names != "" {
		causes = append(causes, Cause{
			Breaks: podTraffic(), What: names + " may apply to the test pods", Vague: true,
			Fix: say("let it allow the pods with the label " + runLabel + ", or check in a namespace that it leaves open: --namespace NAME"),
		})
	}
	if names := namePolicies(policies, selected, metav1.NamespaceSystem, labels.Set{"k8s-app": dnsName}); names != "" {
		causes = append(causes, Cause{Breaks: []Kind{DNS, NodeToService}, What: names + " applies to cluster DNS", Fix: say(allowDNS)})
	}
	return causes
}

// isolation names the policies of all kinds that apply to the test pods, "" if none does.
func (s *Setup) isolation() string {
	if s.Isolated == "" {
		return s.VendorPolicies
	}
	return strings.TrimSuffix("NetworkPolicy "+s.Isolated+", "+s.VendorPolicies, ", ")
}
