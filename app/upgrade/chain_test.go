package upgrade

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/testing/goldentest"
)

const fetchKubelet = "upgrade node --kubelet --replace-kubelet --drain"

func (p *oldPlane) runs(etcd, dns string) {
	p.T.Helper()
	d := &appsv1.Deployment{ObjectMeta: inSystem("coredns")}
	p.must(p.API.Get(p.T.Context(), d))
	if got := p.tag(roster.Etcd) + " " + roster.Tag(d.Spec.Template.Spec.Containers[0].Image); got != etcd+" "+dns {
		p.T.Errorf("etcd and CoreDNS are %s, want %s %s", got, etcd, dns)
	}
}

// differences checks what hactl diff finds.
func (p *oldPlane) differences(want ...string) {
	p.T.Helper()
	r, err := compare(p.T.Context(), p.app, "", target{}, silent())
	p.must(err)
	var got []string
	for _, it := range r.Differences {
		got = append(got, it.Name)
	}
	if !slices.Equal(got, want) {
		p.T.Errorf("want differences in %q:\n%s", want, p.text(r))
	}
}

func (p *oldPlane) text(result interface{ Text(io.Writer) error }) string {
	var text strings.Builder
	p.must(result.Text(&text))
	return text.String()
}

func (p *oldPlane) pinEtcd(tag string) {
	p.editConfigMap("kubeadm-config", "ClusterConfiguration", "    dataDir:", "    imageTag: "+tag+"\n    dataDir:")
}

// The commands of the plan lead to the versions that it names, and keep only what was edited.
func TestChain(t *testing.T) {
	onKubeadm130(t, func(t *testing.T, p *oldPlane) {
		p.edit(etcdFile, "snapshot-count=10000", "snapshot-count=9000")
		p.edit(kubeletFile, "kind:", "maxPods: 99\nkind:")
		p.edit(flagsFile, " --pod-infra", " --v=2 --pod-infra")
		plan := p.plan("v1.37.1")
		if len(plan.Problems) > 0 {
			t.Error(plan.Problems)
		}
		for _, hop := range plan.Path {
			for _, step := range hop.Steps {
				r := p.run(strings.Replace(step.Command, "--drain", "--drain --replace-kubelet", 1))
				if len(r.Kept) != 2 || len(r.Kept[0].Fields)+len(r.Kept[1].Fields) != 2 || len(r.EtcdRemaining) > 0 {
					t.Error(p.text(r))
				}
			}
			p.runs(hop.Etcd, hop.CoreDNS)
			p.differences(etcdFile, kubeletFile)
		}
		p.run(fetchKubelet)
		p.wants(etcdFile, "etcd:3.7.0-0", "snapshot-count=9000")
		p.wants(snapDir+"/1-1.snap", "3.6.0")
		p.wants(kubeletFile, "maxPods: 99", "containerd.sock")
		p.wants(flagsFile, `="--hostname-override=cp-1 --v=2"`)
		if n := p.node(); n.Status.NodeInfo.KubeletVersion != "v1.37.1" || n.Annotations["kubeadm.alpha.kubernetes.io/cri-socket"] != "" {
			t.Errorf("kubelet %s, annotations %v", n.Status.NodeInfo.KubeletVersion, n.Annotations)
		}
		if len(p.plan("v1.37.1").Steps) > 0 {
			t.Error("steps remain")
		}
	})
}

func TestPlanShowsObstacles(t *testing.T) {
	onKubeadm130(t, func(t *testing.T, p *oldPlane) {
		p.edit(serverFile, "- --allow-priv", "- --cloud-provider=external\n    - --runtime-config=api/all=true,resource.k8s.io/v1alpha2=false\n    - --feature-gates=ValidatingAdmissionPolicy=true\n    - --allow-priv")
		p.edit(etcdFile, "- --name", "- --experimental-compaction-batch-limit=500\n    - --name")
		p.File("/etc/default/kubelet", "KUBELET_EXTRA_ARGS=--keep-terminated-pod-volumes --pod-infra-container-image pause\n", 0o644)
		p.File("/sys/fs/cgroup/memory/memory.limit_in_bytes", "", 0o644)
		p.publish()
		n := p.node()
		n.Status.NodeInfo.ContainerRuntimeVersion = "containerd://1.7.2"
		p.must(p.API.Set(n))
		for path, answer := range map[string]string{
			"/apis/scheduling.k8s.io/v1alpha2/workloads": `{"items": [{}]}`,
			"/apis/scheduling.k8s.io/v1alpha2/podgroups": `{"items": []}`,
			"/metrics": `apiserver_requested_deprecated_apis{group="flowcontrol.apiserver.k8s.io",` +
				`removed_release="1.32",resource="flowschemas",subresource="",version="v1beta3"} 1`,
		} {
			p.API.HandleRaw(path, func() ([]byte, error) { return []byte(answer), nil })
		}
		goldentest.Check(t, "plan.txt", p.text(p.plan("v1.37.1")))
	})
}

// The API server exits if --runtime-config names an API version that it no longer knows.
func TestDroppedRuntimeConfig(t *testing.T) {
	onOldPlane(t, "v1.36.5", func(t *testing.T, p *oldPlane) {
		const dropped = "scheduling.k8s.io/v1alpha2"
		p.edit(serverFile, "- --allow-priv", "- --runtime-config=storage.k8s.io/v1beta1=true,"+dropped+"/workloads=true\n    - --allow-priv")
		p.publish()
		if problems := p.plan("v1.37.1").Problems; len(problems) != 1 || !strings.Contains(problems[0], dropped) {
			t.Errorf("the plan has the problems %q", problems)
		}
		p.refused(p.command("apply v1.37.1"), faults.CodePreflight, dropped)
		p.edit(serverFile, ","+dropped+"/workloads=true", "")
		p.run("apply v1.37.1")
	})
}

func TestRefusedVersions(t *testing.T) {
	onKubeadm130(t, func(t *testing.T, p *oldPlane) {
		for _, version := range []string{"v1.29.4", "v1.32.3", "v1.37.1", "v1.99.0"} {
			p.refused(p.command("apply "+version), faults.CodePreflight, "hactl upgrade apply v1.31.4")
		}
		p.refused(p.command("apply 1.31.x"), faults.CodeUsage, "1.31.x")
		p.refused(p.command("apply v1.31.4 --emulate"), faults.CodeUsage, "cannot emulate")
		p.members.Join("cp-2", "https://10.0.0.12:2380")
		p.refused(p.command("apply v1.31.4"), faults.CodePreflight, "too far apart", "on cp-1: hactl upgrade etcd")
		p.pinEtcd("3.6.5-0")
		p.refused(p.command("upgrade node"), faults.CodePreflight, "need 3.5.32 first")
		p.editConfigMap("kubeadm-config", "ClusterConfiguration", "3.6.5-0", "3.7.0-0")
		p.refused(func() error { return p.diff(DiffInput{Drop: true}) }, faults.CodePreflight, "one minor version at a time")
	})
}

func TestPatchUpgradeKeepsVersions(t *testing.T) {
	onOldPlane(t, "v1.36.4", func(t *testing.T, p *oldPlane) {
		p.edit(etcdFile, "3.6.8-0", "3.6.15-0")
		d := &appsv1.Deployment{ObjectMeta: inSystem("coredns")}
		p.must(p.API.Get(t.Context(), d))
		d.Spec.Template.Spec.Containers[0].Image = "registry.k8s.io/coredns/coredns:v1.14.1"
		p.must(p.API.Set(d))
		p.publish()
		hop := p.plan("v1.36.5").Path[0]
		for _, command := range []string{"upgrade node", "apply v1.36.5", "upgrade node"} {
			p.run(command)
			p.runs("3.6.15-0", "v1.14.1")
		}
		p.runs(hop.Etcd, hop.CoreDNS)
	})
}

func TestEtcdTakesTwoSteps(t *testing.T) {
	onOldPlane(t, "v1.33.4", func(t *testing.T, p *oldPlane) {
		p.members.Join("cp-2", "https://10.0.0.12:2380")
		other := func(h etcd.MemberHealth) {
			p.must(p.members.Edit("cp-2", func(m *etcd.MemberHealth) { m.Version, m.Alarms = h.Version, h.Alarms }))
		}
		other(etcd.MemberHealth{Version: "3.5.21"})
		for _, command := range []string{"apply v1.34.3", "upgrade etcd"} {
			if text := p.text(p.run(command)); !strings.Contains(text, "on cp-1: hactl upgrade etcd") {
				t.Error(text)
			}
			p.runs("3.5.37-0", "v1.12.1")
		}
		p.differences()
		other(etcd.MemberHealth{Version: "3.5.32", Alarms: []string{"NOSPACE"}})
		p.refused(p.command("upgrade etcd"), faults.CodePreflight, "cp-2 is not a healthy")
		other(etcd.MemberHealth{Version: "3.5.32"})
		p.run("upgrade node")
		p.runs("3.5.37-0", "v1.12.1")
		if r := p.run("upgrade etcd"); !slices.Equal(r.EtcdRemaining, []string{"cp-2"}) || len(r.Kept) > 0 {
			t.Error(p.text(r))
		}
		p.runs("3.6.18-0", "v1.12.1")
		p.differences()
	})
}

// What an earlier release wrote is no manual change, however late its turn comes.
func TestEtcdLeftForLater(t *testing.T) {
	onKubeadm130(t, func(t *testing.T, p *oldPlane) {
		p.run("apply v1.31.4 --etcd-upgrade=false")
		if r := p.run("upgrade etcd"); len(r.Kept) > 0 {
			t.Error(p.text(r))
		}
		p.wants(etcdFile, "3.5.15-0", "/livez")
	})
}

func TestEmulation(t *testing.T) {
	for _, c := range []struct{ from, to, etcd, dns, nextEtcd, nextDNS string }{
		{"v1.31.4", "v1.32.3", "3.5.15-0", "v1.11.3", "3.5.37-0", "v1.11.3"},
		{"v1.33.4", "v1.34.3", "3.5.21-0", "v1.12.0", "3.5.37-0", "v1.12.1"},
	} {
		onOldPlane(t, c.from, func(t *testing.T, p *oldPlane) {
			for _, command := range []string{"apply " + c.to + " --emulate", "apply " + c.from, "apply " + c.to + " --emulate"} {
				text := p.text(p.run(command)) + p.configMap("kubeadm-config").Data["ClusterConfiguration"]
				if strings.Contains(text, "--kubelet") || strings.Contains(text, "imageTag") || strings.Contains(text, "are kept") {
					t.Error(text)
				}
				p.runs(c.etcd, c.dns)
				p.wants(flagsFile, "containerd.sock")
			}
			for _, command := range []string{fetchKubelet, "upgrade etcd", "apply v1.35.4"} {
				p.refused(p.command(command), faults.CodePreflight, "hactl upgrade finish")
			}
			if r := p.run(p.plan("v1.37.1").Steps[0].Command); len(r.Kept) > 0 {
				t.Error(p.text(r))
			}
			p.runs(c.nextEtcd, c.nextDNS)
			p.differences()
		})
	}
}

// The user's tag stays; the one that an earlier hactl stored for the emulation goes.
func TestFinishWithPinnedEtcd(t *testing.T) {
	for pinned, want := range map[string]string{"3.6.9-0": "3.6.9-0", "3.6.8-0": "3.6.18-0"} {
		onOldPlane(t, "v1.36.5", func(t *testing.T, p *oldPlane) {
			p.pinEtcd(pinned)
			p.run("apply v1.37.1 --emulate")
			p.run("upgrade finish")
			p.runs(want, "v1.14.6")
		})
	}
}

func TestNewKubelet(t *testing.T) {
	onOldPlane(t, "v1.34.3", func(t *testing.T, p *oldPlane) {
		flags := string(p.Read(flagsFile))
		p.run("apply v1.35.4")
		p.differences()
		p.File(flagsFile, flags, 0o600) // as on a node that missed that upgrade
		p.Gone("/mirror/dl.k8s.io/release/v1.35.4/bin/linux/" + runtime.GOARCH + "/kubelet.sha256")
		p.refused(p.command(fetchKubelet), faults.CodePreflight, "KubeletDownload")

		p.installKubelet("v1.35.4")
		p.File("/etc/default/kubelet", "KUBELET_EXTRA_ARGS=--pod-infra-container-image=pause\n", 0o644)
		p.File("/sys/fs/cgroup/memory/memory.limit_in_bytes", "", 0o644)
		for _, command := range []string{"upgrade node", "upgrade node --kubelet --drain"} {
			p.refused(p.command(command), faults.CodePreflight, "--pod-infra-container-image", "cgroup v1")
		}
		p.Gone("/etc/default/kubelet")
		p.editConfigMap("kubelet-config", "kubelet", "kind:", "failCgroupV1: false\nkind:")
		p.starts = nil
		p.run("upgrade node --kubelet --drain")
		if p.starts[0] != "v1.35.4 drained" {
			t.Errorf("the starts of the kubelet: %q", p.starts)
		}
	})
}

func TestReadOnlyCommandsProbeNoKubelet(t *testing.T) {
	onOldPlane(t, "v1.37.1", func(t *testing.T, p *oldPlane) {
		p.editConfigMap("kubelet-config", "kubelet", "kind:", "maxPods: 98\nkind:")
		p.app.Healthy = func(context.Context, string) error { return errors.New("it is down") }
		began := time.Now()
		_, err := UpgradeDiff(t.Context(), p.app, UpgradeInput{Version: "v1.37.2"}, p.notify)
		p.must(err)
		if p.plan("v1.37.2"); time.Since(began) > 0 {
			t.Errorf("they waited %s of simulated time", time.Since(began))
		}
	})
}

func TestUpgradeManifestsTimeout(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.app.Healthy = func(_ context.Context, url string) error {
			if strings.Contains(url, ":10259") && p.has(schedulerFile, "v1.37.2") {
				return errors.New("it is starting")
			}
			return nil
		}
		_, err := p.upgradeWith(UpgradeInput{Timeouts: config.Timeouts{UpgradeManifests: 7 * time.Minute}})
		p.fails(err, "7m0s")
	})
}
