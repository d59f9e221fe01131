package upgrade

import (
	"errors"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

func (p *plane) editNode(edit func(*corev1.Node)) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
	p.must(p.API.Get(p.T.Context(), n))
	edit(n)
	p.must(p.API.Set(n))
	return n
}

func TestRemovedLabelsStayRemoved(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		has := func(label string) bool {
			_, found := p.editNode(func(*corev1.Node) {}).Labels[label]
			return found
		}
		p.editNode(func(n *corev1.Node) { delete(n.Labels, corev1.LabelNodeExcludeBalancers) })
		p.must(p.apply(verbosity("1")))
		if has(corev1.LabelNodeExcludeBalancers) {
			t.Error("the node is excluded from load balancers again")
		}
		p.editNode(func(n *corev1.Node) { n.Labels[config.ControlPlaneRole] = "true" })
		p.refused(func() error { return p.apply(verbosity("2")) }, faults.CodeUnsafe, "Node cp-1", "--adopt")
		p.must(p.diff(DiffInput{Adopt: true}))
		p.must(p.apply(verbosity("2")))
		if role := p.editNode(func(*corev1.Node) {}).Labels[config.ControlPlaneRole]; role != "true" {
			t.Errorf("the adopted label is %q", role)
		}
	})
}

func TestKubeProxyKeepsItsServer(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.editConfigMap("kube-proxy", "kubeconfig.conf", "lb.example.com", "127.0.0.1")
		p.must(p.apply(verbosity("1") + "---\napiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\nmode: nftables\n"))
		data := p.configMap("kube-proxy").Data
		if !strings.Contains(data["kubeconfig.conf"], "https://127.0.0.1:") || !strings.Contains(data["config.conf"], "mode: nftables") {
			t.Errorf("want the user's server and the file's mode:\n%s", data)
		}
	})
}

func TestStoppedTimerCanBeAdopted(t *testing.T) {
	const timer, renewing = "hactl-certs.timer", "---\napiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nrenewCertificates: true\n"
	onPlane(t, func(t *testing.T, p *plane) {
		p.Host.SetService(timer, host.ServiceStatus{})
		p.must(p.apply(clusterDoc + renewing))
		p.must(p.Host.Services().Stop(t.Context(), timer))
		p.refused(func() error { return p.apply(verbosity("1") + renewing) }, faults.CodeUnsafe, timer, "--adopt")
		p.must(p.diff(DiffInput{Adopt: true}))
		p.must(p.apply(verbosity("1") + renewing))
		if status, err := p.Host.Services().Status(t.Context(), timer); err != nil || status.Active {
			t.Errorf("the timer runs again: %v", err)
		}
	})
}

func TestDamageIsNotOfferedForAdoption(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		const file = "/etc/kubernetes/scheduler.conf"
		p.Gone(file)
		advice := app.Explain(p.apply(verbosity("1"))).String()
		if strings.Contains(advice, "--adopt") || !strings.Contains(advice, "hactl diff --drop "+file) {
			t.Fatal(advice)
		}
		p.must(p.diff(DiffInput{Drop: true, Names: []string{file}}))
		p.must(p.apply(verbosity("1")))
	})
}

func TestSettingsKeepEditsOfAddons(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		dns, proxy := p.workloads()
		dns.Spec.Template.Spec.PriorityClassName, dns.Spec.Template.Spec.Containers[0].Image = "mine", "mine.example.com/coredns:v1.14.6"
		proxy.Spec.Template.Spec.PriorityClassName = "mine"
		p.must(errors.Join(p.API.Set(dns), p.API.Set(proxy)))

		p.must(p.apply(verbosity("1") + "dns: {imageRepository: file.example.com}\n" +
			"---\napiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\nmode: nftables\n"))
		dns, proxy = p.workloads()
		if dns.Spec.Template.Spec.PriorityClassName != "mine" || proxy.Spec.Template.Spec.PriorityClassName != "mine" {
			t.Errorf("someone else's changes are lost:\n%v\n%v", dns.Spec.Template.Spec, proxy.Spec.Template.Spec)
		}
		if image := dns.Spec.Template.Spec.Containers[0].Image; !strings.HasPrefix(image, "file.example.com/") {
			t.Errorf("the file has not changed the image: %s", image)
		}
		p.must(p.apply(verbosity("1") + "dns: {imageRepository: file.example.com}\n" +
			"---\napiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\nmode: ipvs\n"))
		if settings := p.configMap("kube-proxy").Data["config.conf"]; !strings.Contains(settings, "mode: ipvs") {
			t.Errorf("the file has not changed the mode:\n%s", settings)
		}
	})
}
