//go:build linux && e2e && soak

package e2e

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// madeByKubeadm creates a cluster of all nodes with their kubeadm.
func madeByKubeadm(t *testing.T, lab *nodes.Lab, version string) {
	t.Helper()
	r := printed(t, runKubeadm(t, lab, lab.Node("cp-1"), "init", "--control-plane-endpoint", lab.Endpoint(), "--upload-certs",
		"--pod-network-cidr", podCIDR, "--kubernetes-version", version))
	for name, command := range map[string]string{
		"cp-2": r.Join.ControlPlaneCommand, "cp-3": r.Join.ControlPlaneCommand, "worker-1": r.Join.WorkerCommand,
	} {
		runKubeadm(t, lab, lab.Node(name), strings.Fields(strings.TrimPrefix(command, "hactl "))...)
	}
	network(t, lab)
}

// TestUpgradeMinor takes a cluster of kubeadm to the next minor version in two steps while clients use
// it: back from the first one, then through both.
func TestUpgradeMinor(t *testing.T) {
	o := nodes.Options{Name: "upgrademinor", Workers: 1, From: build.MinorBefore}
	versions := upgradeVersions(t, o.From)
	lab := startBalanced(t, o)
	madeByKubeadm(t, lab, versions.from)
	u := &upgraded{lab: lab, upgradeFrom: versions}
	cp := lab.Node("cp-1")
	p := openPage(t, lab, "upgrade.md")
	all := func(heading string, moves int) {
		t.Helper()
		underLoad(t, lab, heading, moves, func() { p.section(t, heading) })
		healthyStatus(t, cp)
	}
	runs := func(version, etcd string) {
		t.Helper()
		images := must(t, cp, "sh", "-c", "grep -h image: /etc/kubernetes/manifests/*.yaml")
		if strings.Count(images, ":"+version) != 3 || !strings.Contains(images, "etcd:"+etcd) {
			t.Errorf("want Kubernetes %s and etcd %s:\n%s", version, etcd, images)
		}
	}
	u.samePlan(t, cp)
	earlier, next := lab.Versions(), lab.Next()
	all("Emulate the previous minor version", 0)
	runs(versions.to, earlier.Etcd)
	kubectl(t, cp, "create", "configmap", "kept", "--from-literal=a=b")
	all("Roll back", 0)
	runs(versions.from, earlier.Etcd)
	if got := kubectl(t, cp, "get", "configmap", "kept", "-o", "jsonpath={.data.a}"); got != "b" {
		t.Errorf("data was lost: %q", got)
	}
	all("Emulate the previous minor version", 0)
	all("Finish", 4)
	runs(versions.to, next.Etcd)
	underLoad(t, lab, "new kubelets", 2, func() {
		for _, n := range append(u.controlPlanes(), lab.Node("worker-1")) {
			u.newKubelet(t, n)
		}
	})
	if o := run(t, cp, path.Join(build.Next, "kubeadm"), "upgrade", "plan", versions.to, "-o", "json"); o.code != 0 || strings.TrimSpace(o.stdout) != "" {
		t.Errorf("kubeadm finds something to upgrade: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
}

// samePlan compares the components in the plans of hactl and of kubeadm.
func (u *upgraded) samePlan(t *testing.T, n *nodes.Node) {
	t.Helper()
	type component struct{ Name, CurrentVersion, NewVersion, NodeName string }
	type plan struct {
		AvailableUpgrades []struct{ Components []component }
	}
	var ours, theirs plan
	healthyStatus(t, n) // the last node that joined has its pods
	result(t, mustHactl(t, n, "upgrade", "plan", u.to, "-o", "json").stdout, &ours)
	said := must(t, n, path.Join(build.Next, "kubeadm"), "upgrade", "plan", u.to, "-o", "json", "--ignore-preflight-errors=all")
	if err := json.Unmarshal([]byte(said), &theirs); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	// kubeadm also lists itself, and writes the version of kube-proxy without v.
	same := cmp.Transformer("components", func(list []component) (out []string) {
		for _, c := range list {
			if c.Name != "kubeadm" {
				out = append(out, fmt.Sprint(c.Name, c.NodeName, strings.TrimPrefix(c.CurrentVersion, "v"), c.NewVersion))
			}
		}
		return out
	})
	if diff := cmp.Diff(theirs, ours, same); diff != "" {
		t.Errorf("the plans differ: -kubeadm +hactl\n%s", diff)
	}
}

// newKubelet upgrades the kubelet of a node, first without having it installed.
func (u *upgraded) newKubelet(t *testing.T, n *nodes.Node) {
	t.Helper()
	restart := []string{"upgrade", "node", "--kubelet", "--drain"}
	if o := hactl(t, n, restart...); o.code != 3 || !strings.Contains(o.stderr, "the installed kubelet is "+u.from) {
		t.Errorf("%s: exit code %d\n%s", n.Name(), o.code, o.stderr)
	}
	must(t, n, "install", path.Join(build.Next, "kubelet"), "/usr/bin/kubelet")
	o := mustHactl(t, n, restart...)
	t.Logf("the kubelet of %s took %.1f s\n%s%s", n.Name(), o.took.Seconds(), o.stderr, o.stdout)
	u.hasNewKubelet(t, n)
}

// upgradeSteps returns the steps that upgrade apply and upgrade node have in common. Their
// number is even.
func upgradeSteps(t *testing.T) []killStep {
	server := manifestReplaced("kube-apiserver")
	return slices.Concat(
		atEvents("started", "certs", "control-plane"), // there is a backup; the certificates are renewed
		[]killStep{
			manifestKept("kube-apiserver"), inPhase("control-plane", "draining", drainSeen+" || "+server.seen),
			server, manifestReplaced("kube-scheduler"),
		},
		atEvents("finished", "control-plane"),
		atEvents("started", "kubelet-config", "post-upgrade"),
		[]killStep{seededMoment(t, point{"control-plane", "started", 25 * time.Second})})
}

// TestUpgradeKilled interrupts upgrades after each step of apply and of node, by SIGKILL and by a
// power cut in turn. The same command then ends well.
func TestUpgradeKilled(t *testing.T) {
	o := nodes.Options{Name: "upgradekilled", From: build.PatchBefore}
	versions := upgradeVersions(t, o.From)
	lab, _ := balancedFrom(t, o, "kubernetesVersion: "+versions.from+"\n")
	u := &upgraded{lab: lab, upgradeFrom: versions}
	// Each pair of steps ends with the version of cp-3.
	var steps []killStep
	for _, pair := range ownPart(t, slices.Collect(slices.Chunk(upgradeSteps(t), 2))) {
		steps = append(steps, pair...)
	}
	for i, p := range steps {
		version := []string{u.to, u.from}[i%2]
		for j, args := range [][]string{{"apply", version}, {"node"}} {
			n, cut := u.controlPlanes()[j], (i/2+j)%2 == 1
			t.Run(fmt.Sprintf("%s/%s/cut=%v", args[0], p, cut), func(t *testing.T) {
				interruptAfter(t, n, p, func(r *running) {
					if !cut {
						r.signal(syscall.SIGKILL)
					} else if err := n.PowerOff(t.Context()); err != nil {
						t.Error(err)
					}
				}, append(append([]string{"upgrade"}, args...), "-o", "json")...)
				if cut {
					if err := n.Boot(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				u.continues(t, n, version, args...)
				for _, n := range u.controlPlanes() {
					eventually(t, time.Minute, "the API server of "+n.Name()+" to be ready", func() (bool, string) { return ready(lab, n), "" })
				}
			})
		}
	}
	healthyStatus(t, lab.Node("cp-1"))
	if part, parts := shardPart(t); part == parts {
		t.Run("Together", u.together)
	}
}

// together upgrades a node while another's scheduler does not start, and then two nodes at
// the same time.
func (u *upgraded) together(t *testing.T) {
	const file = "/etc/kubernetes/manifests/kube-scheduler.yaml"
	last := u.lab.Node("cp-3")
	must(t, last, "sh", "-c", "cp "+file+" /root && sed -i 's/--leader-elect=true/--no-such-flag/' "+file)
	mustHactl(t, u.lab.Node("cp-1"), "upgrade", "apply", u.to)
	must(t, last, "cp", "/root/kube-scheduler.yaml", file)
	underLoad(t, u.lab, "two nodes at the same time", 0, func() {
		var both sync.WaitGroup
		for _, n := range u.controlPlanes()[1:] {
			both.Go(func() { u.continues(t, n, u.to, "node") })
		}
		both.Wait()
	})
	healthyStatus(t, last)
}
