package drain

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// proxies says what the pods of a node show of the way to a Service.
type proxies struct {
	kubeProxy, flannel bool
	// other is something that takes that traffic from kube-proxy, even on top of flannel.
	other bool
}

// with adds what a pod shows. Only namespaces of the system can vouch for kube-proxy or flannel.
func (x proxies) with(p *corev1.Pod) proxies {
	owner, _ := ownerOf(p)
	isSystem := owner.Kind == daemonSet && slices.Contains([]string{metav1.NamespaceSystem, "kube-flannel"}, p.Namespace)
	x.kubeProxy = x.kubeProxy || isSystem && owner.Name == "kube-proxy"
	x.flannel = x.flannel || isSystem && strings.Contains(owner.Name, "flannel")
	x.other = x.other || slices.Contains([]string{"cilium", "node-local-dns"}, p.Labels["k8s-app"])
	return x
}

// prefersOwnNode reports whether PreferSameNode is known to count. Other pod networks may route Services themselves:
// Cilium ignores the field by default, even beside kube-proxy (cilium/cilium#44060). NodeLocal DNS forwards through a
// Service without it (kubernetes v1.37, cluster/addons/dns/nodelocaldns).
func (x proxies) prefersOwnNode() bool { return x.kubeProxy && x.flannel && !x.other }
