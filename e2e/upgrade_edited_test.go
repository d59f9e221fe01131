//go:build linux && e2e

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestLivedIn works on a cluster that kubeadm made and that people have edited since. The subtests
// run in order.
func TestLivedIn(t *testing.T) {
	t.Parallel()
	o := nodes.Options{Name: "livedin", ControlPlanes: 1, Workers: 1, From: build.PatchBefore}
	versions := upgradeVersions(t, o.From)
	lab := start(t, o)
	l := &livedIn{upgradeFrom: versions, cp: lab.Node("cp-1"), worker: lab.Node("worker-1")}
	runKubeadm(t, lab, l.cp, "init", "--pod-network-cidr", podCIDR, "--kubernetes-version", versions.from)
	mustHactl(t, l.worker, strings.Fields(must(t, l.cp, "kubeadm", "token", "create", "--print-join-command"))[1:]...)
	network(t, lab)
	if o := mustHactl(t, l.cp, "upgrade", "plan", l.to); strings.Contains(o.stdout, "hactl diff") {
		t.Errorf("what kubeadm has written counts as a manual change:\n%s", o.stdout)
	}
	t.Run("Timer", l.timer)
	t.Run("Traps", l.traps)
	l.edit(t)
	t.Run("Upgrade", func(t *testing.T) { l.keeps(t, l.to, "apply", l.to) })
	t.Run("Rollback", func(t *testing.T) { l.keeps(t, l.from, "rollback") })
	t.Run("Drop", l.drop)
	t.Run("Recover", l.recover)
}

type livedIn struct {
	upgradeFrom
	cp, worker *nodes.Node
}

// sh runs a script in the control plane's directory of manifests.
func (l *livedIn) sh(t *testing.T, script string) string {
	t.Helper()
	return must(t, l.cp, "sh", "-ec", editingShell+script)
}

// editingShell begins a script that edits a control plane. After halt, the kubelet's next start
// runs all pods from the edited files.
const editingShell = "export " + admin + `; cd /etc/kubernetes/manifests
ks() { kubectl -n kube-system "$@"; }
flag() { sed -i "/^    - $1\$/a\\    - $2" "$1.yaml"; }
runs() { grep -qa -- "$2" "/proc/$(pidof -s "$1")/cmdline"; }
halt() {
  systemctl stop kubelet
  for task in $(ctr -n k8s.io tasks ls -q); do ctr -n k8s.io tasks kill -s KILL "$task" || true; done
}
`

// timer checks that a worker follows a change only while it is as a control plane has signed it.
func (l *livedIn) timer(t *testing.T) {
	mustHactl(t, l.worker, "certs", "auto", "enable")
	l.sh(t, `hactl config print cluster | sed 's/^kind: KubeletConfiguration/&\nmaxPods: 99/' > /root/new.yaml`)
	mustHactl(t, l.cp, "apply", "--config", "/root/new.yaml")
	for _, step := range []struct{ edit, want string }{
		{"s/maxPods: 99/maxPods: 98/", ""},
		{"s/maxPods: 98/maxPods: 99/", "maxPods: 99"},
	} {
		l.sh(t, "ks get configmap kubelet-config -o yaml | sed '"+step.edit+"' | ks replace -f -")
		must(t, l.worker, "systemctl", "start", "hactl-certs")
		if got := must(t, l.worker, "sed", "-n", "/maxPods/p", "/var/lib/kubelet/config.yaml"); got != step.want {
			t.Errorf("after %s, the worker has %q\n%s", step.edit, got, must(t, l.worker, "journalctl", "-u", "hactl-certs"))
		}
	}
}

func (l *livedIn) traps(t *testing.T) {
	named := func(text string, code int) {
		t.Helper()
		eventually(t, time.Minute, "status to name "+text, func() (bool, string) {
			o := hactl(t, l.cp, "status")
			return o.code == 1 && strings.Contains(o.stdout, text), o.stdout
		})
		o := hactl(t, l.cp, "upgrade", "apply", l.to, "--allow-outage")
		if t.Log(o.stderr); o.code != code || !strings.Contains(o.stderr, text) {
			t.Errorf("%s: exit code %d, want %d", text, o.code, code)
		}
	}
	l.sh(t, `ks create -f - <<END
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: policy}
webhooks:
- name: policy.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {service: {namespace: default, name: removed}}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
END`)
	named("policy.example.com", 3)
	l.sh(t, "ks delete validatingwebhookconfiguration policy; cp kube-scheduler.yaml kube-scheduler.yaml.bak")
	named("kube-scheduler.yaml.bak", 5)
	l.sh(t, "rm kube-scheduler.yaml.bak")
}

// edit makes the manual changes that keeps looks for, and one of the configuration.
func (l *livedIn) edit(t *testing.T) {
	l.sh(t, `
ks patch deployment coredns -p '{"spec": {"template": {"spec": {"nodeSelector": {"kubernetes.io/hostname": "cp-1"},
  "volumes": [{"name": "zones", "emptyDir": {}}], "containers": [{"name": "coredns",
  "resources": {"limits": {"memory": "600Mi"}}, "volumeMounts": [{"name": "zones", "mountPath": "/zones"}]}]}}}}'
ks set env daemonset kube-proxy GOMAXPROCS=1
halt
cp -a /var/lib/etcd /var/lib/etcd-moved
sed -i 's|path: /var/lib/etcd$|path: /var/lib/etcd-moved|' etcd.yaml
sed -i -e 's/plugins=NodeRestriction/&,DenyServiceExternalIPs/' -e 's/cpu: 250m/cpu: 300m/' \
  -e '/^    image:/i\    env: [{name: GOGC, value: "80"}]' \
  -e '/^  hostNetwork:/i\  hostAliases: [{ip: 127.0.0.1, hostnames: [login.example.com]}]' kube-apiserver.yaml
echo 'podPidsLimit: 4000' >> /var/lib/kubelet/config.yaml
systemctl start kubelet`)
	eventually(t, 3*time.Minute, "a write to the moved etcd", func() (bool, string) {
		o := run(t, l.cp, "env", admin, "kubectl", "create", "configmap", "after-the-move")
		return o.code == 0 || strings.Contains(o.stderr, "already exists"), o.stderr
	})
	l.sh(t, `ks get configmap kubeadm-config -o yaml |
  sed 's|^\( *\)dataDir: .*|&\n\1extraArgs: [{name: max-txn-ops, value: "256"}]|' | ks replace -f -`)
}

// keeps runs an upgrade command, after which the cluster has a version and all manual changes.
func (l *livedIn) keeps(t *testing.T, version string, args ...string) {
	o := mustHactl(t, l.cp, append(append([]string{"upgrade"}, args...), "--allow-outage")...)
	t.Logf("%s%s", o.stderr, o.stdout)
	mustHactl(t, l.worker, "upgrade", "node")
	state := l.sh(t, `cat *.yaml /var/lib/kubelet/config.yaml; ks get deployment,daemonset -o yaml
kubectl get configmap; kubectl get --raw /version; etcdutl snapshot status ../tmp/hactl-backup-*/etcd.db`)
	for _, want := range []string{
		"etcd-moved", "DenyServiceExternalIPs", "cpu: 300m", "GOGC", "login.example.com", "podPidsLimit: 4000",
		"memory: 600Mi", "hostname: cp-1", "mountPath: /zones", "GOMAXPROCS",
		"after-the-move", "--max-txn-ops=256", "kube-proxy:" + version, `"gitVersion": "` + version,
	} {
		if !strings.Contains(state, want) {
			t.Errorf("%s is missing", want)
		}
	}
}

// drop reverts a mount that hactl does not own, but not the place of etcd's data.
func (l *livedIn) drop(t *testing.T) {
	mustHactl(t, l.cp, "diff", "--drop", "Deployment kube-system/coredns")
	if o := hactl(t, l.cp, "diff", "--drop", "--allow-outage"); o.code != 5 || !strings.Contains(o.stderr, "etcd-moved") {
		t.Errorf("exit code %d\n%s", o.code, o.stderr)
	}
}

// recover loses the quorum to a member that never starts.
func (l *livedIn) recover(t *testing.T) {
	l.sh(t, `cd ../pki/etcd; etcdctl --cacert ca.crt --cert peer.crt --key peer.key --endpoints https://127.0.0.1:2379 \
  member add never-started --peer-urls https://`+l.cp.Address().String()+":2390")
	eventually(t, time.Minute, "etcd to lose its quorum", func() (bool, string) {
		o := run(t, l.cp, "env", admin, "kubectl", "--request-timeout=4s", "get", "configmap", "after-the-move")
		return o.code != 0, o.stdout
	})
	mustHactl(t, l.cp, "recover", "--yes")
	kubectl(t, l.cp, "get", "configmap", "after-the-move")
}
