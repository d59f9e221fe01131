package podnetwork

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/port/kube"
)

// ObjectName is the name of all objects. It differs from the names in flannel's own manifest.
const ObjectName = "hactl-flannel"

var (
	//go:embed flannel/daemonset.yaml
	daemonSetYAML []byte
	//go:embed flannel/policy.yaml
	policyYAML []byte
	//go:embed flannel/guard.sh
	guardScript string
	//go:embed flannel/offload.sh
	offloadScript string
	//go:embed flannel/start.sh
	mainScript string
	// startScript is start.sh in the ConfigMap.
	startScript = guardScript + offloadScript + mainScript
)

// FallbackImage returns the image for nodes that cannot get Image.
func FallbackImage(c *config.Cluster) string { return Image(c, release.Flannel.Fallback()) }

// version returns the one that the user has named, else the one that the cluster has, else the fallback if
// this node has only that. "" means the default.
func (t *Task) version(ctx context.Context) string {
	if t.Version != "" {
		return t.Version
	}
	c := &t.Config.Cluster
	if d, err := (&Update{API: t.API}).read(ctx); err == nil && len(d.Spec.Template.Spec.Containers) > 0 {
		if tag := VersionOf(*imageOf(d)); *imageOf(d) == Image(c, tag) {
			return tag
		}
	}
	has := func(image string) bool {
		found, _ := t.Runtime.ImageExists(ctx, image) // without an answer, the default stands
		return found
	}
	if t.Runtime != nil && !has(Image(c, "")) && has(FallbackImage(c)) {
		return release.Flannel.Fallback()
	}
	return ""
}

// Image returns the image of a version of flannel; "" means the default. A cluster with its own repository has it there.
func Image(c *config.Cluster, version string) string { return ImageOf(podparts.Flannel, c, version) }

// ImageOf is Image for any part.
func ImageOf(p podparts.Part, c *config.Cluster, version string) string {
	if c.ImageRepository == config.DefaultImageRepository {
		return p.Image("", version)
	}
	return p.Image(c.ImageRepository, version)
}

// netConf is flanneld's net-conf.json (flannel v0.28.11, pkg/subnet/config.go).
type netConf struct {
	EnableIPv4, EnableIPv6, EnableNFTables bool
	Network, IPv6Network                   netip.Prefix `json:",omitzero"`
	Backend                                struct{ Type string }
}

func netConfOf(c *config.Cluster) netConf {
	conf := netConf{EnableNFTables: c.KubeProxy.Mode == "nftables"}
	conf.Backend.Type = "vxlan"
	for _, subnet := range c.Networking.PodSubnets {
		if subnet.Addr().Is4() {
			conf.EnableIPv4, conf.Network = true, subnet.Masked()
		} else {
			conf.EnableIPv6, conf.IPv6Network = true, subnet.Masked()
		}
	}
	return conf
}

// objects returns all objects of flannel.
func objects(c *config.Cluster, version string, guard vxlanguard.Settings) ([]kube.Object, error) {
	daemonSet, policy := &appsv1.DaemonSet{}, &admissionv1.ValidatingAdmissionPolicy{}
	conf, err := json.MarshalIndent(netConfOf(c), "", "  ")
	if err = errors.Join(err, yaml.UnmarshalStrict(daemonSetYAML, daemonSet), yaml.UnmarshalStrict(policyYAML, policy)); err != nil {
		return nil, fmt.Errorf("render the manifests of flannel: %w", err)
	}
	container := &daemonSet.Spec.Template.Spec.Containers[0]
	container.Image = Image(c, version)
	if c.Networking.PodSubnets[0].Addr().Is4() {
		// By itself, flanneld takes any address of the default route's interface, even a virtual one.
		container.Args = append(container.Args, "--iface=$(NODE_IP)")
	}
	setGuard(&daemonSet.Spec.Template.Spec, guard, c.Networking.ServiceSubnets)
	global := metav1.ObjectMeta{Name: ObjectName}
	namespaced := metav1.ObjectMeta{Name: ObjectName, Namespace: metav1.NamespaceSystem}
	rights := account(podparts.Flannel, []rbacv1.PolicyRule{
		{APIGroups: []string{""}, Resources: []string{"nodes"}, Verbs: []string{"get", "list", "watch"}},
		{APIGroups: []string{""}, Resources: []string{"nodes/status"}, Verbs: []string{"patch"}},
	})
	return slices.Concat([]kube.Object{
		policy,
		&admissionv1.ValidatingAdmissionPolicyBinding{ObjectMeta: global, Spec: admissionv1.ValidatingAdmissionPolicyBindingSpec{
			PolicyName: ObjectName, ValidationActions: []admissionv1.ValidationAction{admissionv1.Deny},
		}},
	}, rights, []kube.Object{
		&corev1.ConfigMap{ObjectMeta: namespaced, Data: map[string]string{"net-conf.json": string(conf), "start.sh": startScript}},
		daemonSet,
	}), nil
}
