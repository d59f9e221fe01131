package podnetwork

import (
	"context"
	_ "embed"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

var (
	//go:embed policies/daemonset.yaml
	controllerYAML []byte
	//go:embed policies/remove.sh
	removeRulesScript string
	//go:embed policies/start.sh
	controllerScript string
)

// policyRecord returns the ConfigMap of the policy controller.
func policyRecord(state netpolicy.State) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: netpolicy.Meta(), Data: map[string]string{
		netpolicy.StateKey: string(state), "start.sh": removeRulesScript + controllerScript,
	}}
}

// controllerObjects returns the other objects of the policy controller, the DaemonSet first.
func controllerObjects(c *config.Cluster, image string, mode netpolicy.Mode) ([]kube.Object, error) {
	set := &appsv1.DaemonSet{}
	if err := yaml.UnmarshalStrict(controllerYAML, set); err != nil {
		return nil, fmt.Errorf("render the manifest of the policy controller: %w", err)
	}
	families := netConfOf(c)
	var tools []string
	if families.EnableIPv4 {
		tools = append(tools, "iptables")
	}
	if families.EnableIPv6 {
		tools = append(tools, "ip6tables")
	}
	// kube-router refuses a range of a family that is off.
	services := slices.DeleteFunc(slices.Clone(c.Networking.ServiceSubnets), func(p netip.Prefix) bool {
		return p.Addr().Is4() && !families.EnableIPv4 || p.Addr().Is6() && !families.EnableIPv6
	})
	container := &set.Spec.Template.Spec.Containers[0]
	container.Image = image
	container.Args = append(container.Args, fmt.Sprint("--enable-ipv4=", families.EnableIPv4), fmt.Sprint("--enable-ipv6=", families.EnableIPv6))
	for _, subnet := range services {
		container.Args = append(container.Args, "--service-cluster-ip-range="+subnet.Masked().String())
	}
	container.Env = append(container.Env,
		corev1.EnvVar{Name: "TOOLS", Value: strings.Join(tools, " ")}, corev1.EnvVar{Name: netpolicy.ModeVariable, Value: string(mode)})
	read := []string{"get", "list", "watch"}
	return append([]kube.Object{set}, account(podparts.Policies, []rbacv1.PolicyRule{
		{APIGroups: []string{""}, Resources: []string{"namespaces", "nodes", "pods", "services"}, Verbs: read},
		{APIGroups: []string{"discovery.k8s.io"}, Resources: []string{"endpointslices"}, Verbs: read},
		{APIGroups: []string{"networking.k8s.io"}, Resources: []string{"networkpolicies"}, Verbs: read},
	})...), nil
}

// account returns the ServiceAccount of a part, and its rights.
func account(p podparts.Part, rules []rbacv1.PolicyRule) []kube.Object {
	global := metav1.ObjectMeta{Name: p.Object}
	return []kube.Object{
		&corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: p.Object, Namespace: metav1.NamespaceSystem}},
		&rbacv1.ClusterRole{ObjectMeta: global, Rules: rules},
		&rbacv1.ClusterRoleBinding{
			ObjectMeta: global,
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: p.Object},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Name: p.Object, Namespace: metav1.NamespaceSystem}},
		},
	}
}

// controllerImage returns the image in the version that the user has named, else the one that the cluster has chosen.
func controllerImage(c *config.Cluster, version string, have netpolicy.Controller) string {
	if version == "" && have.State == netpolicy.On && have.Image != "" {
		return have.Image
	}
	return ImageOf(podparts.Policies, c, version)
}

// HasPolicyRules reports whether a machine has rules of the policy controller.
func HasPolicyRules(ctx context.Context, files host.Files) bool {
	_, err := files.Stat(ctx, netpolicy.RulesFile)
	return err == nil
}

// removePolicyRules only warns if they stay, so that a reset ends.
func removePolicyRules(ctx context.Context, h host.Host) error {
	variant, err := h.ReadFile(ctx, netpolicy.RulesFile)
	if err != nil {
		return nil // then it has no rules
	}
	suffix := "-nft"
	if strings.TrimSpace(string(variant)) == "legacy" {
		suffix = "-legacy"
	}
	if _, err := h.Exec(ctx, "sh", "-c", removeRulesScript+`remove_rules "$1"`, "remove-policy-rules", suffix); err != nil {
		workflow.Warn(ctx, "iptables"+suffix+" could not remove the rules of NetworkPolicies; reboot before this machine joins a cluster")
	}
	return h.RemoveAll(ctx, netpolicy.RulesFile)
}
