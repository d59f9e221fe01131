package drain

import (
	"context"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/addons/nodedns"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
)

// dnsCollision returns the first budget of a pod, or anti-affinity of its workload, that collides with the DNS pods
// of the nodes. It returns the zero value if none does, or if their DaemonSet cannot be read.
func dnsCollision(ctx context.Context, api kube.API, w nodeinfo.Workload, p *corev1.Pod, own budgets) nodeinfo.DNSCollision {
	isDeployment := w.Kind == "Deployment"
	mayHaveRules := len(own) > 0 || isDeployment
	if p.Namespace != metav1.NamespaceSystem || !mayHaveRules {
		return nodeinfo.DNSCollision{}
	}
	set, err := get[appsObject](ctx, api, below("/apis/apps/v1/namespaces", p.Namespace, "daemonsets", failover.DNSName), nil)
	if err != nil {
		return nodeinfo.DNSCollision{}
	}
	pods := nodedns.Pods(set.Spec.Template.Labels)
	var found []nodeinfo.DNSCollision
	for _, b := range own {
		found = append(found, pods.WithBudget(b)...)
	}
	if isDeployment { // a pod that runs is from before the rule, with which none finds a node
		if d, err := get[appsv1.Deployment](ctx, api, below("/apis/apps/v1/namespaces", p.Namespace, "deployments", w.Name), nil); err == nil {
			found = append(found, pods.Collisions(d, nil)...)
		}
	}
	if len(found) == 0 {
		return nodeinfo.DNSCollision{}
	}
	return found[0]
}

func collides(w nodeinfo.Workload) bool { return w.DNSCollision != nodeinfo.DNSCollision{} }
