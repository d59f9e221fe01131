// Package webhooks finds the webhooks and aggregated APIs that do not answer. It changes nothing.
package webhooks

import (
	"context"
	"encoding/json"
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
)

// Dead returns the webhooks and aggregated APIs without a server. They belong to others, so they
// have no remedy. What cannot be read is left out.
func Dead(ctx context.Context, api kube.API) []nodeinfo.Damage {
	return slices.Concat(DeadWebhooks(ctx, api), deadAPIs(ctx, api))
}

// DeadWebhooks returns those whose Service has no ready pod, or that the API server fails to call
// for a pod of an addon. Each is listed once.
func DeadWebhooks(ctx context.Context, api kube.API) []nodeinfo.Damage {
	list := slices.Concat(
		unservedWebhooks(ctx, api, "validatingwebhookconfiguration"),
		unservedWebhooks(ctx, api, "mutatingwebhookconfiguration"))
	failed, found := tryWebhooks(ctx, api)
	if found && !slices.ContainsFunc(list, failed.Same) {
		list = append(list, failed)
	}
	return list
}

func webhookThing(name string) string { return "the webhook " + textfile.Foreign(name) }

func withFixes(d nodeinfo.Damage, namespace, object string) nodeinfo.Damage {
	d.Fix = faults.Offer(
		faults.AnyControlPlane.Run("bring its pods back", "kubectl -n "+namespace+" get pods"),
		faults.AnyControlPlane.Run("if it is no longer needed", "kubectl delete "+object))
	return d
}

func unservedWebhooks(ctx context.Context, api kube.API, kind string) (list []nodeinfo.Damage) {
	var configurations admissionv1.ValidatingWebhookConfigurationList // both kinds have the fields that count
	data, err := api.Raw(ctx, "/apis/admissionregistration.k8s.io/v1/"+kind+"s")
	if err != nil || json.Unmarshal(data, &configurations) != nil {
		return nil
	}
	for _, c := range configurations.Items {
		for _, hook := range c.Webhooks {
			service := hook.ClientConfig.Service
			if service == nil || len(hook.Rules) == 0 || hook.FailurePolicy != nil && *hook.FailurePolicy == admissionv1.Ignore {
				continue
			}
			why := unserved(ctx, api, service.Namespace, service.Name)
			if why == "" {
				continue
			}
			if effect := effectOf(ctx, api, hook); effect != "" {
				list = append(list, withFixes(nodeinfo.Damage{
					Kind: nodeinfo.KindExtension, Thing: webhookThing(hook.Name), Condition: nodeinfo.NoServer,
					Evidence: []string{why, textfile.Foreign(effect)},
				}, service.Namespace, kind+" "+c.Name))
			}
		}
	}
	return list
}

// apiService has the fields that count of an APIService (apiregistration.k8s.io/v1).
type apiService struct {
	Metadata metav1.ObjectMeta
	Spec     struct {
		Service *struct{ Namespace, Name string }
	}
	Status struct{ Conditions []metav1.Condition }
}

func deadAPIs(ctx context.Context, api kube.API) (list []nodeinfo.Damage) {
	var services struct{ Items []apiService }
	data, err := api.Raw(ctx, "/apis/apiregistration.k8s.io/v1/apiservices")
	if err != nil || json.Unmarshal(data, &services) != nil {
		return nil
	}
	for _, s := range services.Items {
		available := slices.ContainsFunc(s.Status.Conditions, func(c metav1.Condition) bool {
			return c.Type == "Available" && c.Status == metav1.ConditionTrue
		})
		if s.Spec.Service == nil || available {
			continue
		}
		if why := unserved(ctx, api, s.Spec.Service.Namespace, s.Spec.Service.Name); why != "" {
			list = append(list, withFixes(nodeinfo.Damage{
				Kind: nodeinfo.KindExtension, Thing: "the aggregated API " + textfile.Foreign(s.Metadata.Name), Condition: nodeinfo.NoServer,
				Evidence: []string{why, "so discovery is incomplete, and no namespace can be deleted"},
			}, s.Spec.Service.Namespace, "apiservice "+s.Metadata.Name))
		}
	}
	return list
}

// unserved says why a Service leads nowhere, "" if it has a ready endpoint or that is not known.
func unserved(ctx context.Context, api kube.API, namespace, name string) string {
	service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
	err := api.Get(ctx, service)
	if apierrors.IsNotFound(err) {
		return textfile.Foreign(kube.Title(service)) + " does not exist"
	}
	var endpoints discoveryv1.EndpointSliceList
	if err != nil || service.Spec.Type == corev1.ServiceTypeExternalName ||
		api.List(ctx, &endpoints, namespace, discoveryv1.LabelServiceName+"="+name) != nil {
		return ""
	}
	for _, slice := range endpoints.Items {
		if slices.ContainsFunc(slice.Endpoints, func(e discoveryv1.Endpoint) bool {
			return e.Conditions.Ready == nil || *e.Conditions.Ready
		}) {
			return ""
		}
	}
	return kube.Title(service) + " has no ready pod"
}
