//go:build linux && e2e && soak

package e2e

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// wholeFile has a cluster without kube-proxy, whose three charts come from an archive, a registry
// and a repository. The images of flannel are in the private registry, and that of metrics-server
// on a mirror.
const wholeFile = `podNetwork: flannel
runPodsOnControlPlanes: true
sysctls: {net.core.somaxconn: 5000}
roles:
  worker:
    labels: {node-role.kubernetes.io/worker: "", tier: gold}
    taints: [{key: spot, effect: PreferNoSchedule}]
    packages: [psmisc]
files:
- {from: ca.crt, to: /etc/site/ca.crt, mode: "0644"}
registries:
- {name: "REGISTRY", caFile: ca.crt, loginFile: login}
- {name: registry.k8s.io, mirrors: ["https://REGISTRY", "http://10.77.0.1:5000"]}
charts:
- {name: service-proxy, namespace: kube-system, chart: service-proxy-1.0.0.tgz, values: {host: 10.0.0.11, port: 6443}}
- name: flannel
  namespace: kube-flannel
  chart: oci://REGISTRY/charts/flannel
  version: v0.29.0
  values:
    flannel:
      image: {repository: "REGISTRY/flannel-io/flannel", tag: OTHER} # which only this registry has
      flannel_cni: {image: {repository: "REGISTRY/flannel-io/flannel-cni-plugin"}}
      healthz: {readinessProbe: {initialDelaySeconds: 1, periodSeconds: 2}}
- name: metrics-server
  namespace: kube-system
  repository: http://10.77.0.1/charts
  chart: metrics-server
  version: 3.13.0
  digest: sha256:DIGEST
  values: {args: [--kubelet-insecure-tls], readinessProbe: {initialDelaySeconds: 2, periodSeconds: 2}}
`

func (f *fleetLab) describeWhole(t *testing.T, software build.Software) {
	archive, err := os.ReadFile(software.Files + "/charts/metrics-server-3.13.0.tgz")
	fatalIf(t, err)
	f.edit(t, "podNetwork: flannel\n", strings.NewReplacer("REGISTRY", privateRegistry, "OTHER", build.OtherFlannel, "DIGEST", fmt.Sprintf("%x", sha256.Sum256(archive))).Replace(wholeFile))
	f.edit(t, "kind: ClusterConfiguration\n", "kind: ClusterConfiguration\nproxy: {disabled: true}\n")
}

// TestFileCharts creates a cluster from a file with all kinds of settings, and edits them.
func TestFileCharts(t *testing.T) {
	f, software := startSite(t, nodes.Options{Name: "file-charts", ControlPlanes: 3, Workers: 1}, "stacked")
	f.describeWhole(t, software)
	f.startSiteBucket(t)
	f.edit(t, "charts:\n", fmt.Sprintf(`snapshots:
  recipients: [%q]
  directory: s3://backup/site
  s3: {endpoint: "https://%[2]s:9000", caFile: ca.crt, credentialsFile: s3-credentials}
proxy: {url: "http://%[3]s", loginFile: login, noProxy: [%[2]s]}
charts:
`, must(t, f.laptop, "cat", "/root/.ssh/id_ed25519.pub"), f.laptop.Address(), f.startProxy(t).address))
	f.edit(t, "kind: Hosts\n", "kind: Hosts\n  containerd: v2.3.9\n  cniPlugins: v1.10.0\n") // below the lab's software

	t.Run("MissingCharts", func(t *testing.T) {
		f.with(t, "version: 3.13.0", "version: 3.99.0").cluster(t, "apply --yes", 3, "charts[2]", "does not have this version")
		f.with(t, ", loginFile: login", "").cluster(t, "apply --yes", 3, "charts[1]", "UNAUTHORIZED")
		f.with(t, "v0.29.0\n", "v0.29.0\n  digest: sha256:"+strings.Repeat("0", 64)+"\n").cluster(t, "apply --yes", 3, "does not match its digest")
		must(t, f.Node("cp-1"), "test", "!", "-e", "/usr/local/bin/hactl")
	})
	prerequisite(t, "Create", func(t *testing.T) { f.change(t, "apply") })
	t.Run("Created", f.hasWholeFile)
	t.Run("Bucket", func(t *testing.T) { prints(t, f.laptop, "ls /srv/s3/data/backup/site | wc -l", "1") })
	t.Run("NothingToDo", f.nothingToDo)
	t.Run("Edits", f.editWholeFile)
	t.Run("BadSettings", f.badSettings)
	t.Run("Release", f.lifeOfRelease)
	t.Run("Status", func(t *testing.T) { f.cluster(t, "status", 0) })
}

// TestFileFromBundle does the same on hosts that reach no server.
func TestFileFromBundle(t *testing.T) {
	f, software := startSite(t, nodes.Options{Name: "file-bundle", ControlPlanes: 1, Workers: 1}, "single")
	f.file += "- {name: worker-1, address: 10.0.0.21}\n"
	f.describeWhole(t, software)
	// Only a pinned helm may come from the mirror to the laptop.
	sums, err := exec.Command("sh", "-c", `cd "$0" && find -L . -type f -exec sha256sum {} +`, software.Files).Output()
	fatalIf(t, err)
	f.put(t, "sums", string(sums))
	f.edit(t, "kind: Hosts\n", "kind: Hosts\n  checksumFile: sums\n") // below the lab's software
	onEach(t, []*nodes.Node{f.Node("cp-1"), f.Node("worker-1")},
		"iptables -A OUTPUT -p tcp -m multiport --dports 80,5000,5443 -d 10.77.0.0/24 -j REJECT", "iptables", "psmisc")
	if !f.cluster(t, "bundle software.zip --arch $(dpkg --print-architecture)", 0, "3 charts") {
		t.FailNow()
	}
	must(t, f.laptop, "systemctl", "stop", "registry")
	f.flags = "--bundle software.zip"
	prerequisite(t, "Create", func(t *testing.T) { f.change(t, "apply") })
	t.Run("Created", f.hasWholeFile)
	t.Run("Edits", f.editWholeFile)
}

const workerMarks = `kubectl get node worker-1 -o jsonpath='{.metadata.labels.tier} {.metadata.labels.zone} {.metadata.labels.own} {.spec.taints[*].key}'`

func (f *fleetLab) hasWholeFile(t *testing.T) {
	cp, worker := f.Node("cp-1"), f.Node("worker-1")
	prints(t, cp, "kubectl get daemonsets -A -o jsonpath='{.items[*].metadata.name}'", "kube-flannel-ds service-proxy")
	prints(t, cp, "kubectl get nodes -l node-role.kubernetes.io/worker -o name", "node/worker-1")
	prints(t, cp, "kubectl get node cp-1 -o jsonpath='{.spec.taints}'", "")
	prints(t, cp, workerMarks, "gold spot")
	prints(t, worker, "sysctl -n net.core.somaxconn; stat -c %a /etc/site/ca.crt /etc/containerd/certs.d/*:5443/hosts.toml; command -v killall",
		"5000 644 600 /usr/bin/killall")
	eventually(t, 30*time.Second, "the metrics of all nodes", func() (bool, string) {
		o := run(t, cp, "env", admin, "kubectl", "top", "nodes")
		return o.code == 0 && !strings.Contains(o.stdout, "unknown"), o.stdout + o.stderr
	})
	t.Log(kubectl(t, cp, "top", "nodes"))
}

// nothingToDo is also the benchmark of such a run.
func (f *fleetLab) nothingToDo(t *testing.T) {
	var times []time.Duration
	for range 5 {
		o := run(t, f.laptop, "sh", "-c", f.commandLine(t, "apply"))
		if times = append(times, o.took.Round(10*time.Millisecond)); !strings.Contains(o.stdout, "Nothing to do.") {
			t.Fatal(o.stdout, o.stderr)
		}
	}
	slices.Sort(times)
	if t.Log("apply with nothing to do:", times); times[2] > budget.Time(4*time.Second) {
		t.Error("that is too slow")
	}
}

func (f *fleetLab) editWholeFile(t *testing.T) {
	cp, worker := f.Node("cp-1"), f.Node("worker-1")
	const pull = "crictl pull docker.io/flannel-io/flannel:" + build.OtherFlannel + " >/dev/null && echo pulled"
	kubectl(t, cp, "label", "node", "worker-1", "own=kept")
	kubectl(t, cp, "taint", "node", "worker-1", "own:PreferNoSchedule")
	prints(t, worker, pull, "")
	*f = *f.with(t,
		"tier: gold", "zone: b", "    taints: [{key: spot, effect: PreferNoSchedule}]\n", "",
		"{net.core.somaxconn: 5000}", "{net.ipv4.tcp_keepalive_time: 600}", `"0644"`, `"0640"`,
		"registries:\n", "registries:\n- {name: docker.io, mirrors: [\"https://"+privateRegistry+"\"]}\n",
		"{args: [--kubelet-insecure-tls],", "{podLabels: {edited: \"yes\"}, args: [--kubelet-insecure-tls],",
		"name: worker-1,", `name: worker-1, nodeRegistration: {kubeletExtraArgs: [{name: max-pods, value: "77"}]},`)
	f.change(t, "apply")
	f.cluster(t, "apply", 0, "Nothing to do.")
	prints(t, cp, workerMarks, "b kept own")
	prints(t, cp, "kubectl get node worker-1 -o jsonpath='{.status.capacity.pods}'", "77")
	prints(t, cp, "kubectl -n kube-system get pods -l edited=yes -o jsonpath='{.items[*].status.phase}'", "Running")
	prints(t, worker, "sysctl -n net.core.somaxconn net.ipv4.tcp_keepalive_time; stat -c %a /etc/site/ca.crt", "4096 600 640")
	if f.flags == "" { // with a bundle, the hosts reach no mirror
		prints(t, worker, pull, "pulled")
	}
	prints(t, worker, "unset KUBECONFIG; hactl diff >&2 && echo same", "same")
}

func (f *fleetLab) badSettings(t *testing.T) {
	const apply = "apply --yes --skip-check"
	f.with(t, "tcp_keepalive_time", "tcp_keepalive_tim").cluster(t, apply, 3, "worker-1", "the kernel has no setting net.ipv4.tcp_keepalive_tim")
	f.with(t, "time: 600", "time: soon").cluster(t, apply, 1, "worker-1: node configure", "does not take the value")
	f.with(t, "name: max-pods", "name: max-pod").cluster(t, apply, 1, "worker-1: node configure", "max-pod", "previous flags are back")
	prints(t, f.Node("worker-1"), "sysctl -n net.ipv4.tcp_keepalive_time; systemctl is-active kubelet", "600 active")
	f.cluster(t, "apply", 0, "Nothing to do.")
}

// lifeOfRelease kills the installation of a chart, gives it wrong values, and hands it over.
func (f *fleetLab) lifeOfRelease(t *testing.T) {
	const (
		password = "chart-passw0rd"
		entry    = "- {name: demo, namespace: demo, chart: demo-1.0.0.tgz, values: {minReadySeconds: 5, password: " + password + "}}\n"
		status   = "kubectl -n demo get secrets -l owner=helm -o jsonpath='{.items[-1].metadata.labels.status}'"
		ready    = "kubectl -n demo get deployment demo -o jsonpath='{.status.readyReplicas} {.spec.template.spec.containers[0].image}'"
	)
	cp, demo := f.Node("cp-1"), f.with(t, "openFirewall:", entry+"openFirewall:")
	demo.interrupt(t, "apply --skip-check", func(kill func()) {
		must(t, cp, "env", admin, "timeout", "60", "sh", "-c", "until kubectl -n demo get deployment demo; do sleep 0.1; done")
		if list := must(t, cp, "ps", "-eo", "args"); strings.Contains(list, password) {
			t.Errorf("a value is in the process list:\n%s", list)
		}
		kill()
		must(t, cp, "sh", "-ec", "helm=$(pgrep -x helm); kill -KILL $(ps -o ppid= $helm) $helm")
	}, "cp-1: node chart demo: release started")
	prints(t, cp, status, "pending-install")
	demo.change(t, "apply --skip-check", "pending-install")
	prints(t, cp, status+"; echo; "+ready, "deployed 1 "+build.EchoImage)

	o := run(t, f.laptop, "sh", "-c", demo.with(t, "minReadySeconds: 5", "replicas: "+password).commandLine(t, "apply --yes --skip-check"))
	if t.Log(o.stdout, o.stderr); o.code != 1 || !strings.Contains(o.stderr, "helm cannot deploy the release demo") || strings.Contains(o.stdout+o.stderr, password) {
		t.Errorf("exit code %d; want 1, and a message without the value", o.code)
	}
	demo.with(t, "values: {minReadySeconds: 5", "timeout: 15s, values: {image: hactl.lab/none:1").cluster(t, "apply --yes --skip-check", 1, "rolled back")
	prints(t, cp, ready, "1 "+build.EchoImage)
	demo.cluster(t, "apply --skip-check", 0, "Nothing to do.")

	demo.cluster(t, "support report.tar.gz", 0)
	shown := must(t, f.laptop, "tar", "-xOf", "/root/report.tar.gz") +
		must(t, f.laptop, "sh", "-c", demo.with(t, "Seconds: 5", "Seconds: 6", "name: docker.io", "name: quay.io").commandLine(t, "plan -o json"))
	for _, secret := range []string{password, "s3cret", base64.StdEncoding.EncodeToString([]byte("robot:" + sitePassword)), "change-me"} {
		if strings.Contains(shown, secret) {
			t.Errorf("the report or the plan has %q", secret)
		}
	}

	must(t, cp, "sh", "-c", admin+" /usr/local/lib/hactl-tools/helm-*/helm rollback demo 1 --namespace demo")
	demo.cluster(t, "plan", 0, "another tool's")
	f.cluster(t, "plan", 0, "Nothing to do.", "left over: the release demo/demo", "helm uninstall demo --namespace demo")
	demo.with(t, "name: demo,", "name: demo, handOver: true,").cluster(t, "apply", 0, "Nothing to do.")
	f.cluster(t, "apply", 0, "Nothing to do.")
}
