package templates

import (
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/templates/form"
)

// Names of CoreDNS's objects, all in namespace kube-system.
const (
	CoreDNSName = "coredns"
	// CorefileKey is the key of ConfigMap coredns.
	CorefileKey = "Corefile"
)

// CoreDNS holds the parameters of CoreDNS's manifests.
type CoreDNS struct {
	Image     string
	Replicas  int32
	DNSDomain string
	Address   netip.Addr // of Service kube-dns
	// Traits select the defaults of an earlier kubeadm.
	Traits release.Traits
}

// CoreDNSObjects are the objects of CoreDNS in the cluster.
type CoreDNSObjects struct {
	ServiceAccount     *corev1.ServiceAccount
	ClusterRole        *rbacv1.ClusterRole
	ClusterRoleBinding *rbacv1.ClusterRoleBinding
	ConfigMap          *corev1.ConfigMap
	Deployment         *appsv1.Deployment
	Service            *corev1.Service
}

// Render returns the objects.
func (c CoreDNS) Render() (*CoreDNSObjects, error) {
	if err := checkWord("DNS domain", c.DNSDomain); err != nil {
		return nil, err
	}
	corefile, err := form.File(files, "coredns/Corefile", form.Values{"DNSDomain": c.DNSDomain})
	if err != nil {
		return nil, err
	}
	if c.Traits.Has(release.CachedClusterDomain) {
		before, block, _ := strings.Cut(corefile, "cache 30 {")
		_, after, _ := strings.Cut(block, "}")
		corefile = before + "cache 30" + after
	}
	o := &CoreDNSObjects{}
	err = errors.Join(
		object(&o.ServiceAccount, "coredns/serviceaccount.yaml", nil),
		object(&o.ClusterRole, "coredns/clusterrole.yaml", nil),
		object(&o.ClusterRoleBinding, "coredns/clusterrolebinding.yaml", nil),
		object(&o.ConfigMap, "coredns/configmap.yaml", form.Values{"Corefile": strconv.Quote(corefile)}),
		object(&o.Deployment, "coredns/deployment.yaml", form.Values{
			"Replicas": strconv.Itoa(int(c.Replicas)), "Image": strconv.Quote(c.Image),
			"ControlPlaneTaint": strconv.Quote(config.ControlPlaneRole), // which CoreDNS tolerates
		}),
		object(&o.Service, "coredns/service.yaml", form.Values{"Address": strconv.Quote(c.Address.String())}),
	)
	if err != nil {
		return nil, err
	}
	if c.Traits.Has(release.NumberedProbePorts) {
		numberProbePorts(&o.Deployment.Spec.Template.Spec.Containers[0])
	}
	return o, nil
}

// numberProbePorts replaces the named ports of the probes by their numbers.
func numberProbePorts(c *corev1.Container) {
	for _, get := range []*corev1.HTTPGetAction{c.LivenessProbe.HTTPGet, c.ReadinessProbe.HTTPGet} {
		i := slices.IndexFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.Name == get.Port.StrVal })
		get.Port = intstr.FromInt32(c.Ports[i].ContainerPort)
		c.Ports = slices.Delete(c.Ports, i, i+1)
	}
}
