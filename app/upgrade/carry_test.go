package upgrade

import (
	"reflect"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

func (p *plane) wants(file string, texts ...string) {
	p.T.Helper()
	for _, text := range texts {
		if !p.has(file, text) {
			p.T.Errorf("%s lacks %q", file, text)
		}
	}
}

func TestUpgradeKeepsEdits(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.moveEtcd()
		p.edit(serverFile, "=NodeRestriction", "=NodeRestriction,DenyServiceExternalIPs")
		p.edit(serverFile, "registry.k8s.io/", "mirror.example.com/")
		p.edit(kubeletFile, "kind:", "evictionHard: {}\nmaxPods: 99\nkind:")
		p.editConfigMap("kube-proxy", "kubeconfig.conf", "lb.example.com", "127.0.0.1")
		plan, err := UpgradePlan(t.Context(), p.app, UpgradeInput{Version: "v1.37.2", Config: config.UpgradeNode{Etcd: true}}, p.notify)
		p.must(err)
		for _, version := range []string{"v1.37.2", "v1.37.1"} {
			r, err := p.upgradeWith(UpgradeInput{Version: version})
			p.must(err)
			p.wants(etcdFile, "path: /var/lib/restored")
			p.wants(serverFile, "DenyServiceExternalIPs", "mirror.example.com/kube-apiserver:"+version)
			p.wants(kubeletFile, "evictionHard: {}", "maxPods: 99")
			if len(r.Kept) != 4 || !reflect.DeepEqual(r.Kept, plan.Kept) {
				t.Errorf("the result lists %v, the plan %v", r.Kept, plan.Kept)
			}
		}
		if !strings.Contains(p.configMap("kube-proxy").Data["kubeconfig.conf"], "127.0.0.1") {
			t.Error("kube-proxy has lost its server")
		}
		p.editConfigMap("kubelet-config", "kubelet", "kind:", "podPidsLimit: 4000\nkind:")
		p.refused(p.upgrade, faults.CodePreflight, "would lose evictionHard")
	})
}

// kubeadm's users edit the ConfigMaps, and then upgrade.
func TestUpgradeBringsEditedConfiguration(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.edit(schedulerFile, "cpu: 100m", "cpu: 110m")
		before := p.Read(schedulerFile)
		p.editConfigMap("kubelet-config", "kubelet", "kind:", "maxPods: 98\nkind:")
		p.editConfigMap("kubeadm-config", "ClusterConfiguration", "imageRepository: registry.k8s.io", "imageRepository: example.com")
		p.must(p.upgrade())
		p.wants(schedulerFile, "cpu: 110m", "example.com/kube-scheduler:v1.37.2")
		p.wants(kubeletFile, "maxPods: 98")

		// The next node finds no trace of the edit in managedFields.
		cm := p.configMap("kubeadm-config")
		cm.ManagedFields = nil
		p.must(p.API.Set(cm))
		p.File(schedulerFile, string(before), 0o600)
		p.Gone(rollout.AppliedFile)
		p.must(p.upgrade())
		p.wants(schedulerFile, "cpu: 110m", "example.com/kube-scheduler:v1.37.2")

		for _, step := range [][2]string{{"maxPods: 98", "maxPods: 97"}, {"maxPods: 97", "maxPods: 96"}} {
			p.editConfigMap("kubelet-config", "kubelet", step[0], step[1])
			_, err := p.upgradeWith(UpgradeInput{Only: []string{"kubelet-config"}})
			p.must(err)
			p.wants(kubeletFile, step[1])
		}
	})
}

func TestUpgradeConflict(t *testing.T) {
	for want, settle := range map[string]DiffInput{"--v=2": {Adopt: true}, "--v=3": {Drop: true}} {
		onPlane(t, func(t *testing.T, p *plane) {
			p.must(p.apply(verbosity("1")))
			p.edit(schedulerFile, "--v=1", "--v=2")
			p.editConfigMap("kubeadm-config", "ClusterConfiguration", `"1"`, `"3"`)
			p.refused(p.upgrade, faults.CodePreflight, "--v=2", "--v=3", "diff --adopt", "diff --drop")
			p.refused(func() error {
				_, err := p.upgradeWith(UpgradeInput{Only: []string{"control-plane"}})
				return err
			}, faults.CodePreflight, "--v=2", "--v=3")
			p.must(p.diff(settle))
			p.must(p.upgrade())
			p.wants(schedulerFile, want, "v1.37.2")
		})
	}
}

func TestUpgradeOverwrites(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		overwrite := func() error {
			_, err := p.upgradeWith(UpgradeInput{Overwrite: true})
			return err
		}
		p.edit(schedulerFile, "cpu: 100m", "cpu: 110m")
		p.must(overwrite())
		p.wants(schedulerFile, "cpu: 100m")
		if !strings.Contains(strings.Join(p.warnings, "\n"), "resources.requests.cpu") {
			t.Errorf("the warnings are %q", p.warnings)
		}
		p.moveEtcd()
		p.refused(overwrite, faults.CodeUnsafe, "/var/lib/restored")
		p.edit(serverFile, "127.0.0.1:2379", "10.0.0.31:2379")
		p.refused(overwrite, faults.CodeUnsafe, "--etcd-servers")
	})
}

func TestUpgradeLeavesForeignAddons(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.Without(&appsv1.DaemonSet{ObjectMeta: inSystem("kube-proxy")})
		dns := &appsv1.Deployment{ObjectMeta: inSystem("coredns")}
		p.must(p.API.Get(t.Context(), dns))
		dns.Labels["app.kubernetes.io/managed-by"], dns.Spec.Template.Spec.Containers[0].Image = "Helm", "coredns:1.0.0"
		p.must(p.API.Set(dns))
		before := p.Objects()
		p.must(p.upgrade())
		for _, name := range []string{"DaemonSet kube-system/kube-proxy", "Deployment kube-system/coredns"} {
			if p.Objects()[name] != before[name] {
				t.Errorf("%s was written", name)
			}
		}
		p.refused(func() error { return p.apply(clusterDoc + "dns: {imageTag: v9.0.0}\n") }, faults.CodePreflight, "Helm")
	})
}

func TestApplyOverridden(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.edit(schedulerFile, "- --leader-elect=true", "- --leader-elect=true\n    - --v=5")
		p.must(p.diff(DiffInput{Adopt: true}))
		p.refused(func() error { return p.apply(verbosity("1")) }, faults.CodePreflight, "--v", "no effect")
		p.must(p.apply(verbosity("5")))
	})
}
