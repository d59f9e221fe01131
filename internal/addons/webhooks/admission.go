package webhooks

import (
	"context"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
)

// trialLimit keeps a webhook that hangs from using up the time of a status.
const trialLimit = 1500 * time.Millisecond

// FailedWebhook returns the webhook that an API server says it could not call. The status has no other
// sign of it than the message (k8s.io/apiserver v0.37, pkg/util/webhook/error.go).
func FailedWebhook(message string) (name string, found bool) {
	_, rest, found := strings.Cut(message, "failed calling webhook")
	name, _, _ = strings.Cut(rest, ":")
	return strings.Trim(name, ` "`), found
}

// FindWebhook returns the fix for a dead webhook of which only the name is known.
func FindWebhook() faults.Action {
	return faults.AnyControlPlane.Run("bring its server back, or remove it; to find it",
		"kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations")
}

// tryWebhooks creates a pod of each addon in a dry run, and returns the first webhook that fails.
func tryWebhooks(ctx context.Context, api kube.API) (_ nodeinfo.Damage, found bool) {
	ctx, cancel := context.WithTimeout(ctx, trialLimit)
	defer cancel()
	proxy := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "kube-proxy"}}
	dns := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "coredns"}}
	for _, addon := range []struct {
		kube.Object
		template *corev1.PodTemplateSpec
	}{{proxy, &proxy.Spec.Template}, {dns, &dns.Spec.Template}} {
		if api.Get(ctx, addon.Object) != nil {
			continue
		}
		pod := &corev1.Pod{ObjectMeta: addon.template.ObjectMeta, Spec: addon.template.Spec}
		pod.Namespace, pod.Name = metav1.NamespaceSystem, addon.GetName()+"-dry-run"
		err := kube.Admit(ctx, api, pod)
		if err == nil {
			continue
		}
		name, failed := FailedWebhook(err.Error())
		if !failed {
			continue
		}
		d := nodeinfo.Damage{
			Kind: nodeinfo.KindExtension, Thing: webhookThing(name), Condition: nodeinfo.NoServer,
			Evidence: []string{textfile.Foreign(err.Error()), "so the cluster cannot create pods of " + addon.GetName()},
		}
		d.Fix = faults.Offer(FindWebhook())
		return d, true
	}
	return nodeinfo.Damage{}, false
}
