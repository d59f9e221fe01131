package upgrade

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path"
	"runtime"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	kubeletBinary = "/usr/local/bin/kubelet" // in memory, it contains its version
	snapDir       = "/var/lib/etcd/member/snap"
	flagsFile     = kubeletconf.FlagsFile
)

// oldPlane is a plane whose programs report the versions that its files name.
type oldPlane struct {
	*plane
	members *etcdtest.Memory
	starts  []string // the version of the kubelet at each start
}

// onKubeadm130 starts with what "kubeadm init --dry-run" of v1.30.3 wrote.
func onKubeadm130(t *testing.T, test func(*testing.T, *oldPlane)) {
	onOldPlane(t, "v1.30.3", func(t *testing.T, p *oldPlane) {
		recorded := func(name string) string {
			data, err := os.ReadFile("testdata/kubeadm-v1.30/" + path.Base(name))
			p.must(err)
			return string(data)
		}
		for _, file := range append(nodefiles.Manifests(), kubeletFile, flagsFile) {
			p.File(file, recorded(file), 0o600)
		}
		for _, dir := range []string{"/etc/ca-certificates", "/usr/local/share/ca-certificates", "/usr/share/ca-certificates"} {
			p.must(p.Host.Mkdir(t.Context(), dir, 0o755))
		}
		for text := range strings.SplitSeq(recorded("objects.yaml"), "\n---\n") {
			for kind, object := range map[string]kube.Object{
				"ConfigMap": &corev1.ConfigMap{}, "Deployment": &appsv1.Deployment{}, "DaemonSet": &appsv1.DaemonSet{},
			} {
				if strings.Contains(text, "\nkind: "+kind) {
					p.must(yaml.Unmarshal([]byte(text), object))
					p.must(p.API.Set(object))
				}
			}
		}
		p.Gone(nodefiles.JournalPath)
		p.becomeKubeadms()
		p.publish()
		test(t, p)
	})
}

// onOldPlane starts with a cluster that hactl has created at a version.
func onOldPlane(t *testing.T, version string, test func(*testing.T, *oldPlane)) {
	onPlaneOf(t, version, func(t *testing.T, base *plane) {
		p := &oldPlane{plane: base, members: etcdtest.NewMemory("cp-1", "https://10.0.0.11:2380")}
		p.must(p.members.Edit("cp-1", func(m *etcd.MemberHealth) { m.Version = strings.TrimSuffix(p.tag(roster.Etcd), "-0") }))
		p.app.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
			return snapshotting{p.members, p}, func() error { return nil }, nil
		}
		p.must(p.Host.Mkdir(t.Context(), snapDir, 0o700))
		p.API.HandleRaw("/version", p.version)
		p.API.HandleRaw("/metrics", func() ([]byte, error) { return nil, nil })
		p.API.HandleRaw("/api/v1/pods", func() ([]byte, error) { return []byte("{}"), nil })
		p.installKubelet(version)
		p.startKubelet()
		p.Host.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
			if a == host.RestartService || a == host.StartService {
				p.startKubelet()
			}
			return nil
		})
		test(t, p)
	})
}

// snapshotting is an etcd that writes a raft snapshot when its log grows.
type snapshotting struct {
	*etcdtest.Memory
	p *oldPlane
}

func (s snapshotting) AppendNoOps(context.Context, int) error {
	s.p.File(snapDir+"/1-1.snap", `{"Path":"/0/version","Value":"`+release.Etcd(s.p.tag(roster.Etcd)).Minor()+`.0"}`, 0o600)
	return nil
}

// installKubelet also fills the directory /mirror.
func (p *oldPlane) installKubelet(version string) {
	p.File(kubeletBinary, version, 0o755)
	p.File("/usr/bin/kubectl", "", 0o755)
	p.File(kubeletunit.UnitFile, "[Service]\nEnvironmentFile="+flagsFile+"\nEnvironmentFile=/etc/default/kubelet\nExecStart="+
		kubeletBinary+" --config="+kubeletFile+" $KUBELET_KUBEADM_ARGS $KUBELET_EXTRA_ARGS\n", 0o644)
	const staged = "/usr/local/bin/.hactl-staging/kubelet/kubelet"
	for name, file := range map[string]string{"kubelet": kubeletBinary, kubeletBinary: kubeletBinary, "/usr/bin/kubectl": kubeletBinary, staged: staged} {
		p.Host.Handle(name, func([]string) ([]byte, error) { return append([]byte("Kubernetes "), p.Read(file)...), nil })
	}
	for _, r := range release.All() {
		file := "/mirror/dl.k8s.io/release/" + r.Version + "/bin/linux/" + runtime.GOARCH + "/kubelet"
		p.File(file, r.Version, 0o644)
		p.File(file+".sha256", fmt.Sprintf("%x", sha256.Sum256([]byte(r.Version))), 0o644)
	}
}

func (p *oldPlane) node() *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
	p.must(p.API.Get(p.T.Context(), n))
	return n
}

func (p *oldPlane) startKubelet() {
	n, version := p.node(), string(p.Read(kubeletBinary))
	if !release.Older(version, "v1.35") && p.has(flagsFile, "pod-infra") {
		p.T.Errorf("kubelet %s exits with %s", version, p.Read(flagsFile))
	}
	if n.Spec.Unschedulable {
		p.starts = append(p.starts, version+" drained")
	} else {
		p.starts = append(p.starts, version)
	}
	n.Status.NodeInfo.KubeletVersion = version
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	p.must(p.API.Set(n))
	p.publish()
	p.startPods()
}

func (p *oldPlane) manifest(component string) *corev1.Pod {
	pod, err := staticpod.Read(p.T.Context(), p.Host, config.ManifestsDir, component)
	p.must(err)
	return pod
}

func (p *oldPlane) tag(component string) string {
	return roster.Tag(staticpod.Main(p.manifest(component)).Image)
}

// publish creates the mirror pods.
func (p *oldPlane) publish() {
	for _, component := range staticpods.Components() {
		pod := p.manifest(component)
		pod.Name, pod.Spec.NodeName = component+"-cp-1", "cp-1"
		p.must(p.API.Set(pod))
	}
}

func (p *oldPlane) version() ([]byte, error) {
	version, emulated := p.tag(roster.APIServer), ""
	if !release.Older(version, "v1.33") {
		flag, _ := staticpod.Flag(p.manifest(roster.APIServer), config.EmulatedVersion)
		_, emulated, _ = strings.Cut(cmp.Or(flag, config.Minor(version)), ".")
	}
	return fmt.Appendf(nil, `{"gitVersion": %q, "emulationMajor": "1", "emulationMinor": %q}`, version, emulated), nil
}

// try runs a command as a plan prints it.
func (p *oldPlane) try(command string) (*UpgradeResult, error) {
	has := func(word string) bool { return strings.Contains(command, word) }
	in := UpgradeInput{
		AllowOutage: true, Finish: has("finish"), EtcdStep: has("upgrade etcd"), Emulate: has("--emulate"),
		Kubelet: has("--kubelet"), Drain: has("--drain"), ReplaceKubelet: has("--replace-kubelet"), Mirror: "/mirror",
		Config: config.UpgradeNode{Etcd: !has("--etcd-upgrade=false")},
	}
	if _, rest, applies := strings.Cut(command, "apply "); applies {
		in.Version = strings.Fields(rest)[0]
	}
	return Upgrade(p.T.Context(), p.app, in, func(string) {}, p.notify)
}

func (p *oldPlane) run(command string) *UpgradeResult {
	p.T.Helper()
	p.T.Log(command)
	r, err := p.try(command)
	p.must(err)
	return r
}

func (p *oldPlane) command(line string) func() error {
	return func() error {
		_, err := p.try(line)
		return err
	}
}

func (p *oldPlane) plan(version string) *upgrade.Plan {
	plan, err := UpgradePlan(p.T.Context(), p.app, UpgradeInput{Version: version, Config: config.UpgradeNode{Etcd: true}}, p.notify)
	p.must(err)
	return plan
}
