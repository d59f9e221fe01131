//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestFleetTakeover imports a cluster of kubeadm v1.33 with a manual change and packaged
// kubelets, and takes it to v1.37 with one apply.
func TestFleetTakeover(t *testing.T) {
	t.Parallel()
	const manual, runtimeFiles = "--kube-api-burst=123", "find /etc/containerd -type f | sort | xargs sha256sum"
	f := startFleet(t, nodes.Options{Name: "takeover", ControlPlanes: 1, Workers: 1, From: "v1.33", To: "v1.37"}, "single")
	cp, worker := f.Node("cp-1"), f.Node("worker-1")
	from, to := f.Versions().Kubernetes, f.Upgrades()[len(f.Upgrades())-1]
	runKubeadm(t, f.Lab, cp, "init", "--kubernetes-version", from, "--pod-network-cidr", podCIDR)
	must(t, cp, "sed", "-i", "s/    - --leader-elect=true/&\\n    - "+manual+"/", "/etc/kubernetes/manifests/kube-scheduler.yaml")
	runKubeadm(t, f.Lab, worker, strings.Fields(must(t, cp, "kubeadm", "token", "create", "--print-join-command"))[1:]...)
	network(t, f.Lab)
	kubectl(t, cp, "create", "namespace", "kept")
	runtime := must(t, worker, "sh", "-c", runtimeFiles)

	prerequisite(t, "Import", func(t *testing.T) {
		o := mustHactl(t, f.laptop, "cluster", "import", "root@"+cp.Address().String())
		if t.Log(o.stdout, o.stderr); !strings.Contains(o.stderr, manual) {
			t.Error("the manual change is not named")
		}
		f.file = o.stdout
		f.cluster(t, "plan -o 'jsonpath=<{.stages[*].tasks[*].steps[*].action}>'", 0, "<install install>")
	})
	f.edit(t, "kind: Hosts\n", localMirror)
	f.edit(t, from, to.Kubernetes)
	const decisions = ` --allow-outage --recipient "$(cat .ssh/id_ed25519.pub)"`
	f.cluster(t, "plan"+decisions, 1, "stops before the kubelets of v1.36", "--adopt-kubelets")
	f.change(t, "apply --adopt-kubelets"+decisions, "upgrade to v1.34", "upgrade to v1.35", "kubelet v1.36")

	runsKubeadmRelease(t, cp, to)
	runsKubeadmRelease(t, worker, to)
	kubectl(t, cp, "get", "namespace", "kept")
	must(t, cp, "pgrep", "-f", "--", "^kube-scheduler .*"+manual)
	if got := must(t, worker, "sh", "-c", runtimeFiles); got != runtime {
		t.Errorf("containerd's configuration has changed:\n%s\n%s", runtime, got)
	}
	if got := must(t, worker, "/usr/bin/kubelet", "--version"); !strings.Contains(got, from) {
		t.Errorf("the package's kubelet is %s", got)
	}
	f.cluster(t, "apply", 0, "Nothing to do.")
}

// createBalanced creates three control planes and a worker on prepared nodes, behind a HAProxy
// that is not in the file.
func createBalanced(t *testing.T) *fleetLab {
	t.Helper()
	f := &fleetLab{Lab: startBalanced(t, nodes.Options{Name: "fleet-upgrade", Workers: 1, From: "v1.33", To: "v1.34"})}
	must(t, f.Node("lb-1"), "cp", "/etc/haproxy/haproxy.cfg", "/root")
	installCrictl(t, f.Lab)
	var err error
	if f.laptop, err = laptop.Add(t.Context(), f.Lab, binary); err == nil {
		err = f.PodNetwork(t.Context(), podCIDR)
	}
	if err != nil {
		t.Fatal(err)
	}
	must(t, f.Node("lb-1"), "cp", "/root/haproxy.cfg", "/etc/haproxy") // the lab replaces it when it adds a node
	must(t, f.Node("lb-1"), "systemctl", "restart", "haproxy")
	f.file = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: ` + f.Versions().Kubernetes + `
controlPlaneEndpoint: ` + f.Endpoint() + `
networking: {podSubnet: ` + podCIDR + `}
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-2, address: 10.0.0.12, role: control-plane}
- {name: cp-3, address: 10.0.0.13, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
`
	f.change(t, "apply")
	return f
}

// TestFleetUpgrade reconfigures a cluster under load, and takes it to the next minor version past
// a crash, ten killed operators and a PodDisruptionBudget.
func TestFleetUpgrade(t *testing.T) {
	f := createBalanced(t)
	f.addBudget(t)
	t.Run("Configure", f.configure)
	f.edit(t, "kind: Hosts\n", localMirror)
	f.flags = "--no-snapshot --adopt-kubelets"
	f.edit(t, f.Versions().Kubernetes, f.Next().Kubernetes)
	clients := &chain{lab: f.Lab, admin: []byte(must(t, f.Node("cp-1"), "cat", "/etc/kubernetes/admin.conf"))}
	step := func(name string, test func(*testing.T)) {
		t.Run(name, func(t *testing.T) { clients.measure(t, name, func() { test(t) }) })
	}
	step("Crash", f.crashSecondServer)
	step("Killed", func(t *testing.T) {
		f.killAt(t, "apply",
			"cp-2: upgrade node: preflight started", "cp-3: upgrade node: control-plane started",
			"cp-1: upgrade etcd: control-plane started", "cp-2: upgrade etcd: preflight started", "cp-3: upgrade etcd: finished",
			"cp-1: node adopt-kubelet: started", "cp-1: upgrade node: download-kubelet started",
			"cp-2: upgrade node: kubelet started", "cp-3: upgrade node: kubelet started")
	})
	step("Budget", func(t *testing.T) { f.finishDespiteBudget(t, "cp-1", "cp-2", "cp-3") })
}

// crashSecondServer ends the new API server of cp-2 during its trial.
func (f *fleetLab) crashSecondServer(t *testing.T) {
	script := "until grep -q " + f.Next().Kubernetes + ` /etc/kubernetes/manifests/kube-scheduler.yaml; do sleep 0.3; done
		crictl ps -q --name kube-apiserver | xargs crictl stop --timeout 0`
	second, third := f.Node("cp-2"), f.Node("cp-3")
	state := func() string {
		return must(t, second, "sh", "-c", "sha256sum /etc/kubernetes/manifests/kube-*") +
			manifests(t, third) + must(t, third, "crictl", "ps", "-q", "--name", "kube-apiserver")
	}
	before := state()
	must(t, second, "systemd-run", "sh", "-c", script)
	f.killAt(t, "apply", "cp-1: upgrade apply.*: control-plane started")
	f.cluster(t, "apply --yes", 1, "cp-2: upgrade node: the new kube-apiserver worked, and then ended")
	if after := state(); after != before {
		t.Errorf("cp-2 and cp-3 are not as before:\n%s\n%s", before, after)
	}
}

// addBudget starts a pod on the worker that must not be evicted.
func (f *fleetLab) addBudget(t *testing.T) {
	cp := f.Node("cp-1")
	kubectl(t, cp, "create", "deployment", "db", "--image", build.EchoImage, "--replicas=0")
	kubectl(t, cp, "patch", "deployment", "db", "-p", `{"spec": {"replicas": 1, "template": {"spec": {"terminationGracePeriodSeconds": 0}}}}`)
	kubectl(t, cp, "create", "poddisruptionbudget", "keep-db", "--selector=app=db", "--min-available=1")
	kubectl(t, cp, "rollout", "status", "deployment/db", "--timeout=3m")
}

// finishDespiteBudget completes the upgrade, in which the worker's drain fails at first.
func (f *fleetLab) finishDespiteBudget(t *testing.T, planes ...string) {
	cp := f.Node("cp-1")
	f.cluster(t, "apply --yes --drain-timeout 5s", 4, "node drain worker-1", "keep-db")
	kubectl(t, cp, "delete", "poddisruptionbudget", "keep-db")
	f.change(t, "apply")
	for _, name := range append(planes, "worker-1") {
		runsRelease(t, f.Node(name), f.Next())
	}
	f.settled(t, "cp-1", len(planes))
}
