//go:build linux && e2e

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestDriftKubeadm checks that what kubeadm has written is no difference.
func TestDriftKubeadm(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "driftkubeadm", ControlPlanes: 1, Workers: 1})
	cp, worker := lab.Node("cp-1"), lab.Node("worker-1")
	runKubeadm(t, lab, cp, "init", "--pod-network-cidr", podCIDR, "--kubernetes-version", lab.Versions().Kubernetes)
	join := strings.Fields(must(t, cp, "kubeadm", "token", "create", "--print-join-command"))
	runKubeadm(t, lab, worker, join[1:]...)
	for _, n := range lab.Nodes() {
		mustNotDiffer(t, n)
	}
	// A node without a journal of hactl gets one for what it adopts.
	must(t, worker, "sh", "-c", "echo 'maxPods: 99' >> /var/lib/kubelet/config.yaml")
	mustHactl(t, worker, "diff", "--adopt")
	must(t, worker, "grep", "maxPods", "/var/lib/kubelet/hactl.yaml")
	mustHactl(t, worker, "diff", "--drop", "--all")
	if o := run(t, worker, "grep", "maxPods", "/var/lib/kubelet/config.yaml"); o.code != 1 {
		t.Errorf("the change is still there: %s", o.stdout)
	}
}

// drifted is a change by hand: what it changes, a text that the difference must have, and
// the command that makes it.
type drifted struct{ name, has, command string }

// changes are 21 changes of all layers. Those of static pods come last, because the API
// server restarts for them.
func changes() []drifted {
	const manifests, units, kubelet = "/etc/kubernetes/manifests/", "/etc/systemd/system/", "/var/lib/kubelet/"
	sed := func(file, has, script string) drifted { return drifted{file, has, "sed -i '" + script + "' " + file} }
	kubectl := func(name, has, command string) drifted {
		return drifted{name, has, "kubectl --kubeconfig /etc/kubernetes/admin.conf " + command}
	}
	const system = "-n kube-system patch "
	return []drifted{
		kubectl("Deployment kube-system/coredns", "memory: 180Mi", system+`deployment coredns -p '{"spec":{"template":{"spec":{"containers":[{"name":"coredns","resources":{"limits":{"memory":"180Mi"}}}]}}}}'`),
		kubectl("DaemonSet kube-system/kube-proxy", "-      priorityClassName: system-cluster-critical", system+`daemonset kube-proxy -p '{"spec":{"template":{"spec":{"priorityClassName":"system-cluster-critical"}}}}'`),
		kubectl("Service kube-system/kube-dns", "-    kubernetes.io/name: DNS", system+`service kube-dns --type merge -p '{"metadata":{"labels":{"kubernetes.io/name":"DNS"}}}'`),
		kubectl("ClusterRole kubeadm:get-nodes", "- list", `patch clusterrole kubeadm:get-nodes --type json -p '[{"op":"add","path":"/rules/0/verbs/-","value":"list"}]'`),
		kubectl("RoleBinding kube-public/kubeadm:bootstrap-signer-clusterinfo", "system:anonymous", `-n kube-public delete rolebinding kubeadm:bootstrap-signer-clusterinfo`),
		{"/etc/kubernetes/pki/apiserver.crt", "extra.example.com", `printf 'apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\napiServer: {certSANs: [extra.example.com]}\n' > /root/names.yaml && hactl certs renew apiserver --config /root/names.yaml`},
		sed(units+"hactl-certs.service", "-Nice=5", `s/^\[Service\]/&\nNice=5/`),
		sed(units+"hactl-certs.timer", "-OnCalendar=weekly", `s/^OnCalendar=.*/OnCalendar=weekly/`),
		sed(units+"hactl-lb-sync.service", "-RestartSec=9s", `s/^RestartSec=.*/RestartSec=9s/`),
		sed("/etc/haproxy/haproxy.cfg", "-    timeout check 9s", `s/^defaults.*/&\n    timeout check 9s/`),
		sed("/etc/keepalived/keepalived.conf", "-    advert_int 0.6", `s/advert_int .*/advert_int 0.6/`),
		sed(kubelet+"kubeadm-flags.env", "--v=1", `s/="/="--v=1 /`),
		{kubelet + "config.yaml", "-maxPods: 99", "echo 'maxPods: 99' >> " + kubelet + "config.yaml"},
		sed(kubelet+"config.yaml", "-syncFrequency: 50s", `s/^syncFrequency: .*/syncFrequency: 50s/`),
		sed(manifests+"kube-scheduler.yaml", "-    - --v=1", `s/    - --leader-elect=true/&\n    - --v=1/`),
		sed(manifests+"kube-scheduler.yaml", "-        cpu: 101m", `s/cpu: 100m/cpu: 101m/`),
		sed(manifests+"kube-controller-manager.yaml", "+    - --bind-address=127.0.0.1", `/--bind-address=/d`),
		sed(manifests+"kube-controller-manager.yaml", "-  terminationGracePeriodSeconds: 20", `s/^  hostNetwork: true/&\n  terminationGracePeriodSeconds: 20/`),
		sed(manifests+"kube-apiserver.yaml", "-    - --event-ttl=2h", `s/    - --allow-privileged=true/&\n    - --event-ttl=2h/`),
		sed(manifests+"kube-apiserver.yaml", "-    - --enable-admission-plugins=NodeRestriction,DefaultTolerationSeconds", `s/--enable-admission-plugins=NodeRestriction/&,DefaultTolerationSeconds/`),
		sed(manifests+"etcd.yaml", "-    - --max-txn-ops=256", `s/    - --client-cert-auth=true/&\n    - --max-txn-ops=256/`),
	}
}

// TestDrift changes files and objects of a highly available control plane by hand. hactl
// finds all changes, keeps them, and takes them back.
func TestDrift(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "drift", ControlPlanes: 3})
	cp, vip := lab.Node("cp-1"), nodes.SpareAddress.String()
	var r initResult
	result(t, mustHactl(t, cp, "init", "--control-plane-endpoint", withBalancerPort(vip), "--virtual-ip", vip, "--upload-certs", "--renew-certs", "--pod-network-cidr", podCIDR, "-o", "json").stdout, &r)
	mustJoin(t, lab.Node("cp-2"), r)
	mustJoin(t, lab.Node("cp-3"), r)
	for _, n := range lab.Nodes() {
		eventually(t, time.Minute, n.Name()+" to have all control planes in its load balancer", func() (bool, string) {
			o := hactl(t, n, "diff")
			return o.code == 0, o.stdout + o.stderr
		})
	}
	network(t, lab)
	var files []string
	for _, c := range changes() {
		if strings.HasPrefix(c.name, "/") && !strings.HasSuffix(c.name, ".crt") && !slices.Contains(files, c.name) {
			files = append(files, c.name)
		}
	}
	sums := func() string { return must(t, cp, append([]string{"sha256sum"}, files...)...) }
	before := sums()
	for _, c := range changes() {
		must(t, cp, "sh", "-c", c.command)
	}
	changed := sums()
	// works waits until the control plane runs with the changes. None of them is damage.
	works := func(flag string) {
		t.Helper()
		eventually(t, 3*time.Minute, "cp-1 to run with "+flag, func() (bool, string) {
			if run(t, cp, "sh", "-c", "grep -qsa -- '--"+flag+"[2]' /proc/[0-9]*/cmdline").code != 0 {
				return false, "not started"
			}
			s, o := statusOf(t, cp)
			return o.code == 0 && len(s.NeedsAttention) == 0, o.stdout
		})
	}
	works("max-txn-ops=")
	works("event-ttl=")

	var found struct {
		Differences []struct{ Name, Diff string }
		Problems    []any
	}
	o := hactl(t, cp, "diff", "-o", "json")
	result(t, o.stdout, &found)
	if o.code != 1 || len(found.Problems) > 0 {
		t.Errorf("exit code %d, problems %v", o.code, found.Problems)
	}
	for _, c := range changes() {
		if !slices.ContainsFunc(found.Differences, func(d struct{ Name, Diff string }) bool { return d.Name == c.name && strings.Contains(d.Diff, c.has) }) {
			t.Errorf("not found: %s with %q", c.name, c.has)
		}
	}
	text := hactl(t, cp, "diff")
	t.Logf("%s%s", text.stdout, text.stderr)
	if o := mustHactl(t, cp, "upgrade", "plan"); !strings.Contains(o.stdout, "/var/lib/kubelet/config.yaml") {
		t.Errorf("the plan of an upgrade does not show the changes:\n%s", o.stdout)
	}

	t.Run("Adopt", func(t *testing.T) {
		o := hactl(t, cp, "diff", "--adopt")
		t.Logf("it took %.1f s", o.took.Seconds())
		if o.code != 0 {
			t.Errorf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
		}
		if o := mustHactl(t, cp, "upgrade", "diff"); !strings.Contains(o.stdout, "Nothing would change") {
			t.Errorf("an upgrade would take back:\n%s", o.stdout)
		}
		if after := sums(); after != changed {
			t.Errorf("files have changed:\n%s\n%s", changed, after)
		}
		healthyStatus(t, cp)
	})
	t.Run("Drop", func(t *testing.T) {
		o := hactl(t, cp, "diff", "--drop", "--all")
		t.Logf("it took %.1f s\n%s", o.took.Seconds(), o.stderr)
		if o.code != 0 {
			t.Errorf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
		}
		if after := sums(); after != before {
			t.Errorf("files are not as before:\n%s\n%s", before, after)
		}
		must(t, cp, "systemctl", "disable", "--now", "hactl-certs.timer")
		if o := hactl(t, cp, "diff"); o.code != 1 || !strings.Contains(o.stdout, "--- hactl-certs.timer") {
			t.Errorf("a timer that does not run: exit code %d\n%s", o.code, o.stdout)
		}
		mustHactl(t, cp, "diff", "--drop")
		healthyStatus(t, cp)
	})
}
