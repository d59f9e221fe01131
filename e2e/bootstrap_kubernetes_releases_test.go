//go:build linux && e2e && soak

package e2e

import (
	"archive/tar"
	"encoding/json"
	"fmt"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

const releaseConfig = "/root/release.yaml"

// TestReleases compares hactl with the kubeadm of each release, two at a time.
func TestReleases(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{
		Name: "releases", ControlPlanes: 1, Workers: 1,
		From: build.Release("v" + release.Oldest().Minor()), To: build.Release("v" + release.Default().Minor()),
	})
	var running sync.WaitGroup
	for half, n := range []*nodes.Node{lab.Node("cp-1"), lab.Node("worker-1")} {
		running.Go(func() {
			for i, r := range release.All() {
				if i%2 == half && r.Candidate == "" { // TestNextRelease has that
					t.Run(r.Version, func(t *testing.T) { sameAsRelease(t, lab, n, r) })
				}
			}
		})
	}
	running.Wait()
}

func sameAsRelease(t *testing.T, lab *nodes.Lab, n *nodes.Node, r release.Release) {
	installRelease(t, lab, n, r)
	images := "config images list --config " + releaseConfig
	asKubeadm := "sed 's/etcd:" + build.NewestEtcd(r.Etcd) + "/etcd:" + r.Etcd + "/' " // hactl takes the newest patch release
	if diff := cmp.Diff(must(t, n, "sh", "-c", "kubeadm "+images), must(t, n, "sh", "-c", "hactl "+images+" | "+asKubeadm)); diff != "" {
		t.Errorf("images: -kubeadm +hactl\n%s", diff)
	}
	runKubeadm(t, lab, n, "init", "--config", releaseConfig)
	mustNotDiffer(t, n)
	theirFiles, theirObjects := releaseFiles(t, n), releaseObjects(t, n)
	phases := func(list ...string) {
		for _, p := range list {
			mustHactl(t, n, strings.Fields("init phase "+p+" --config "+releaseConfig)...)
		}
	}

	kubectl(t, n, strings.Fields("delete "+versionedObjects)...)
	phases("upload-config all", "addon all")
	if diff := cmp.Diff(theirObjects, releaseObjects(t, n)); diff != "" {
		t.Errorf("objects: -kubeadm +hactl\n%s", diff)
	}

	must(t, n, "sh", "-ec", "systemctl stop kubelet; rm -rf "+versionedFiles)
	phases("certs all", "kubelet-start")
	must(t, n, "systemctl", "stop", "kubelet")
	phases("etcd local", "control-plane all")
	must(t, n, "sh", "-c", asKubeadm+"-i /etc/kubernetes/manifests/etcd.yaml")
	if diff := cmp.Diff(theirFiles, releaseFiles(t, n)); diff != "" {
		t.Errorf("files: -kubeadm +hactl\n%s", diff)
	}
}

// installRelease gives an empty node the programs of a release, and a configuration for it.
func installRelease(t *testing.T, lab *nodes.Lab, n *nodes.Node, r release.Release) {
	t.Helper()
	if run(t, n, "test", "-e", releaseConfig).code == 0 {
		wipe(t, lab, n)
	}
	dir := build.ProgramsDir(r.Version)
	must(t, n, "ln", "-sf", dir+"/kubeadm", dir+"/kubelet", "/usr/bin/")
	must(t, n, "mkdir", "-p", "/etc/pki/ca-trust") // as on RHEL
	args := `[{name: profiling, value: "false"}, {name: log-flush-frequency, value: 6s}]`
	if r.StoredAPI == release.V1beta3 {
		args = `{profiling: "false", log-flush-frequency: 6s}`
	}
	text := fmt.Sprintf(`apiVersion: kubeadm.k8s.io/%s
kind: ClusterConfiguration
kubernetesVersion: %s
controlPlaneEndpoint: %s:6443
networking: {podSubnet: %s}
apiServer: {extraArgs: %[5]s}
controllerManager: {extraArgs: %[5]s}
scheduler: {extraArgs: %[5]s}
`, r.StoredAPI, r.Version, n.Name(), podCIDR, args)
	if err := n.WriteFile(t.Context(), releaseConfig, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// What depends on kubeadm's version.
const (
	versionedObjects = "-n kube-system cm/kubeadm-config cm/kubelet-config cm/kube-proxy cm/coredns deploy/coredns ds/kube-proxy"
	versionedFiles   = "/etc/kubernetes/manifests/*.yaml /etc/kubernetes/pki/apiserver* /etc/kubernetes/pki/*-client.* " +
		"/etc/kubernetes/pki/etcd/[hps]* /var/lib/kubelet/*config.yaml /var/lib/kubelet/kubeadm-flags.env"
)

type versionedObject struct {
	Data map[string]string
	Spec json.RawMessage
}

func releaseObjects(t *testing.T, n *nodes.Node) []versionedObject {
	t.Helper()
	var list struct{ Items []versionedObject }
	if err := json.Unmarshal([]byte(kubectl(t, n, strings.Fields("get -o json "+versionedObjects)...)), &list); err != nil {
		t.Fatal(err)
	}
	return list.Items
}

// releaseFiles describes a node's files, without the differences that docs/kubeadm.md lists.
func releaseFiles(t *testing.T, n *nodes.Node) map[string]string {
	t.Helper()
	files := map[string]string{}
	for entry := range strings.SplitSeq(must(t, n, "sh", "-c", "tail -n +1 "+versionedFiles), "==> ") {
		name, text, _ := strings.Cut(entry, " <==\n")
		switch {
		case path.Ext(name) == ".key":
			text = ""
		case path.Ext(name) == ".crt":
			text = fmt.Sprint(described(t, &tar.Header{Name: name}, []byte(text)))
			text = strings.Replace(text, ",O=kubeadm:cluster-admins", "", 1)
		case path.Base(name) == "instance-config.yaml":
			text = strings.ReplaceAll(text, `"`, "")
		}
		files[name] = strings.TrimSpace(strings.Replace(text, "  creationTimestamp: null\n", "", 1))
	}
	return files
}

// TestOldestRelease lets hactl and the oldest kubeadm continue each other's clusters.
func TestOldestRelease(t *testing.T) {
	t.Parallel()
	oldest := release.Oldest()
	lab := start(t, nodes.Options{Name: "oldest", ControlPlanes: 2, Workers: 1, From: build.Release("v" + oldest.Minor())})
	first, second, worker := lab.Node("cp-1"), lab.Node("cp-2"), lab.Node("worker-1")
	create := []string{"init", "--control-plane-endpoint", lab.Endpoint(), "--upload-certs", "--kubernetes-version", oldest.Version}
	kubeadmUpgrades := func(t *testing.T, n *nodes.Node) {
		mustNotDiffer(t, n)
		if n != worker {
			kubectl(t, n, "-n", "kube-system", "wait", "--for=create", "pod/kube-apiserver-"+n.Name(), "--timeout=120s")
			diff := strings.ReplaceAll(must(t, n, "kubeadm", "upgrade", "diff", oldest.Version), "+  creationTimestamp: null", "")
			if strings.Contains(diff, "\n- ") || strings.Contains(diff, "\n+ ") {
				t.Errorf("kubeadm would write other manifests:\n%s", diff)
			}
		}
		if o := run(t, n, "kubeadm", "upgrade", "node", "phase", "kubelet-config"); o.code != 0 || strings.Contains(o.stderr, "unknown field") {
			t.Errorf("%s: kubeadm upgrade node: exit code %d\n%s", n.Name(), o.code, o.stderr)
		}
	}
	t.Run("HactlJoins", func(t *testing.T) {
		r := printed(t, runKubeadm(t, lab, first, create...))
		mustJoin(t, second, r)
		mustJoin(t, worker, r)
		must(t, second, "grep", "-q", "etcd:"+oldest.Etcd, "/etc/kubernetes/manifests/etcd.yaml")
		// The kubelet authorizes this like kubectl logs.
		kubectl(t, second, "--server", fmt.Sprintf("https://%s:6443", second.Address()), "get", "--raw", "/api/v1/nodes/cp-1/proxy/pods")
		kubeadmUpgrades(t, worker)
		kubeadmUpgrades(t, second)
	})
	t.Run("KubeadmJoins", func(t *testing.T) {
		for _, n := range []*nodes.Node{first, second, worker} {
			wipe(t, lab, n)
		}
		mustHactl(t, first, append(create, "--ignore-preflight-errors="+lab.IgnoredChecks())...)
		runKubeadm(t, lab, worker, strings.Fields(must(t, first, "kubeadm", "token", "create", "--print-join-command"))[1:]...)
		mustNotDiffer(t, worker)
		kubeadmUpgrades(t, first)
	})
}
