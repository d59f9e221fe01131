package upgrade

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

// Plan is what an upgrade would change, in kubeadm's format (kubeadm v1.37,
// apis/output/v1alpha3) with further fields.
type Plan struct {
	Kind       string `json:"kind"`
	APIVersion string `json:"apiVersion"`
	// Upgrades has one element, or none if the cluster has the version already.
	Upgrades []Available     `json:"availableUpgrades"`
	Configs  []ConfigVersion `json:"configVersions"`
	// Steps are the commands in their order.
	Steps []Step `json:"steps"`
	// Path has the same commands, problems and warnings by the version that they belong to.
	Path []Hop `json:"path,omitempty"`
	// ByHand are the files, objects and units that differ from the configuration now.
	ByHand []string `json:"changedByHand,omitempty"`
	// Kept are the manual changes that the upgrade of this node would carry over.
	Kept []Kept `json:"kept,omitempty"`
	// Problems are the reasons why the upgrade would be refused, Warnings may become
	// reasons later.
	Problems []string `json:"problems,omitempty"`
	Warnings []string `json:"warnings,omitempty"`

	target string
}

// Available is an upgrade that can be made.
type Available struct {
	Description string      `json:"description"`
	Components  []Component `json:"components"`
}

// Component is a program with its version before and after the upgrade, as in the tag of
// its image.
type Component struct {
	Name    string `json:"name"`
	Current string `json:"currentVersion"`
	New     string `json:"newVersion"`
	Node    string `json:"nodeName,omitempty"`
}

// ConfigVersion is the version of a component's configuration.
type ConfigVersion struct {
	Group     string `json:"group"`
	Current   string `json:"currentVersion"`
	Preferred string `json:"preferredVersion"`
	Manual    bool   `json:"manualUpgradeRequired"`
}

// Step is a command on a node.
type Step struct {
	Node    string `json:"node"`
	Command string `json:"command"`
}

// Start says how an upgrade begins.
type Start struct {
	// Node is the first control plane.
	Node string
	// WithEtcd says that etcd follows, and FixesEtcd that it takes later patch releases than kubeadm's.
	WithEtcd, FixesEtcd bool
}

// NewPlan compares what runs in the cluster with a configuration that has the version of
// the upgrade.
func NewPlan(ctx context.Context, api kube.API, v Versions, c *config.Cluster, start Start) (*Plan, error) {
	p := &Plan{
		Kind: "UpgradePlan", APIVersion: "output.kubeadm.k8s.io/v1alpha3", Upgrades: []Available{}, Steps: []Step{}, target: c.Version,
		Configs: []ConfigVersion{
			{Group: "kubeproxy.config.k8s.io", Current: "v1alpha1", Preferred: "v1alpha1"},
			{Group: "kubelet.config.k8s.io", Current: "v1beta1", Preferred: "v1beta1"},
		},
	}
	all, err := components(ctx, api, v, c, start.WithEtcd)
	if err != nil {
		return nil, err
	}
	p.chart(v, c, start, all)
	if !slices.ContainsFunc(all, func(c Component) bool { return c.Current != c.New && c.Name != "kubelet" }) {
		p.Path, p.Steps = nil, []Step{}
		return p, nil
	}
	p.Upgrades = append(p.Upgrades, Available{"Kubernetes " + c.Version, all})
	return p, nil
}

// components lists the programs in kubeadm's order.
func components(ctx context.Context, api kube.API, v Versions, c *config.Cluster, withEtcd bool) ([]Component, error) {
	pods, err := roster.Pods(ctx, api, "")
	if err != nil {
		return nil, err
	}
	slices.SortFunc(pods, func(a, b corev1.Pod) int { return strings.Compare(a.Spec.NodeName, b.Spec.NodeName) })
	var list []Component
	for _, k := range v.Kubelets {
		if k.Version != canonical(c.Version) {
			list = append(list, Component{"kubelet", k.Version, c.Version, k.Node})
		}
	}
	of := func(name, target string) {
		for _, p := range pods {
			if p.Labels["component"] == name && len(p.Spec.Containers) > 0 {
				list = append(list, Component{name, roster.Tag(p.Spec.Containers[0].Image), roster.Tag(target), p.Spec.NodeName})
			}
		}
	}
	for _, name := range staticpods.Components()[1:] {
		of(name, c.Image(name))
	}
	for _, addon := range []struct {
		name, image string
		template    func() (*corev1.PodTemplateSpec, error)
	}{
		{"kube-proxy", c.Image("kube-proxy"), func() (*corev1.PodTemplateSpec, error) {
			d := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "kube-proxy"}}
			err := api.Get(ctx, d)
			return &d.Spec.Template, err
		}},
		{"CoreDNS", c.DNSImage(), func() (*corev1.PodTemplateSpec, error) {
			d := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "coredns"}}
			err := api.Get(ctx, d)
			return &d.Spec.Template, err
		}},
	} {
		if addon.name == "CoreDNS" && c.DNS.Disabled || addon.name == "kube-proxy" && c.ProxyDisabled {
			continue
		}
		if t, err := addon.template(); err == nil && len(t.Spec.Containers) > 0 {
			list = append(list, Component{addon.name, roster.Tag(t.Spec.Containers[0].Image), roster.Tag(addon.image), ""})
		}
	}
	if withEtcd && c.Etcd.Local != nil {
		of(staticpods.Components()[0], c.EtcdImage())
	}
	return list, nil
}

func section(out *report.Printer, title string, list []string) {
	if len(list) > 0 {
		out.Line("")
		out.Line("%s", title)
	}
	for _, what := range list {
		out.Line("  %s", what)
	}
}

// merged replaces what many nodes have in common by one element: the name of its node says how
// many they are.
func merged[T comparable](list []T, node func(*T) *string) []T {
	common := func(one T) T {
		*node(&one) = ""
		return one
	}
	count := map[T]int{}
	for _, one := range list {
		count[common(one)]++
	}
	var out []T
	for _, one := range list {
		key := common(one)
		switch n := count[key]; {
		case n > report.Most:
			count[key] = 0 // the others are part of it
			*node(&one) = fmt.Sprintf("%d nodes", n)
		case n == 0:
			continue
		}
		out = append(out, one)
	}
	return out
}

// Text writes the plan for people.
func (p *Plan) Text(w io.Writer) error {
	table := tabwriter.NewWriter(w, 0, 8, 3, ' ', 0)
	out := report.To(table)
	if len(p.Upgrades) == 0 {
		out.Line("The cluster runs Kubernetes %s. There is nothing to upgrade.", p.target)
	}
	for _, u := range p.Upgrades {
		out.Line("COMPONENT\tNODE\tCURRENT\tTARGET")
		for _, c := range merged(u.Components, func(c *Component) *string { return &c.Node }) {
			out.Line("%s\t%s\t%s\t%s", c.Name, c.Node, c.Current, c.New)
		}
		out.Line("")
		out.Line("Run these commands, one after the other:")
		if len(p.Path) > 1 {
			out.Line("")
			for i, h := range p.Path {
				h.print(out, i+1, len(p.Path))
			}
		} else {
			printSteps(out, p.Steps, p.target)
		}
		out.Line("Then, on each node, install the kubelet of %s and run: hactl upgrade node --kubelet --drain", p.target)
	}
	section(out, "Changed by hand on this node or in the cluster (see hactl diff):", p.ByHand)
	PrintKept(out, p.Kept)
	section(out, "This upgrade would be refused:", p.Problems)
	section(out, "Note:", slices.DeleteFunc(slices.Clone(p.Warnings), func(text string) bool {
		return len(p.Path) > 1 && slices.ContainsFunc(p.Path, func(h Hop) bool { return slices.Contains(h.Warnings, text) })
	}))
	if out.Err != nil {
		return out.Err
	}
	return table.Flush()
}
