//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/released"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestOlderClusterGetsDefaults applies the unchanged file of a cluster that the latest release has made, after its hosts
// have lost their mirrors.
func TestOlderClusterGetsDefaults(t *testing.T) {
	const installed = "/usr/local/bin/hactl"
	const olderPort = "8443" // which that release writes into a new file
	older := buildReleased(t, released.Latest)
	f := startNewcomer(t, nodes.Options{Name: "older-defaults", ControlPlanes: 3, Workers: 1})
	planes := []*nodes.Node{f.Node("cp-1"), f.Node("cp-2"), f.Node("cp-3")}
	worker := f.Node("worker-1")
	hosts := append([]*nodes.Node{worker}, planes...)
	fatalIf(t, f.laptop.CopyTo(t.Context(), older, installed, 0o755))
	f.onLaptop(t, fmt.Sprintf("hactl cluster new %s %s %s %s --virtual-ip %s/24 | sed '/^renewCertificates/d; /imageTag/d' >cluster.yaml",
		planes[0].Address(), planes[1].Address(), planes[2].Address(), worker.Address(), nodes.SpareAddress))
	f.succeeds(t, "apply --yes", "Done.")
	for _, n := range hosts {
		must(t, n, "test", "!", "-e", "/etc/systemd/system/hactl-certs.timer")
		must(t, n, "sh", "-ec", `for url in "$HACTL_MIRROR" "$HACTL_REGISTRY_MIRROR"; do
			server=${url#*//}; iptables -I OUTPUT -p tcp --syn -d "${server%%[:/]*}" -j REJECT; done`)
	}

	fatalIf(t, f.laptop.CopyTo(t.Context(), binary, installed, 0o755))
	underLoadAt(t, f.Lab, nodes.SpareAddress.String()+":"+olderPort, "the first apply", 0, func() {
		t.Log(f.succeeds(t, "apply --yes", "applies signed changes", "snapshots", "Done."))
	})
	for _, n := range hosts {
		must(t, n, "systemctl", "is-active", "hactl-certs.timer")
	}
	for _, n := range planes {
		must(t, n, "systemctl", "is-active", "hactl-snapshots.timer")
	}
	f.succeeds(t, "snapshot list", ".snapshot")
	t.Log(f.succeeds(t, "status", "secretsEncryption", "etcd 3.7.0"))

	must(t, worker, "hactl", "certs", "auto", "disable")
	must(t, planes[2], "systemctl", "disable", "--now", "hactl-snapshots.timer")
	f.succeeds(t, "apply --yes", "Nothing to do")
}

// TestKubeadmsClusterGetsAdvice lets hactl join and change a cluster that kubeadm has created.
func TestKubeadmsClusterGetsAdvice(t *testing.T) {
	lab := start(t, nodes.Options{Name: "foreign-defaults", ControlPlanes: 1, Workers: 1})
	cp, worker := lab.Node("cp-1"), lab.Node("worker-1")
	must(t, cp, "kubeadm", "init", "--pod-network-cidr", podCIDR, "--kubernetes-version", kubeletVersionOf(t, cp),
		"--ignore-preflight-errors="+lab.IgnoredChecks())
	must(t, cp, "sh", "-ec", `hactl config print cluster | sed 's/^kind: ClusterConfiguration$/&\ncertificateValidityPeriod: 8000h/; /^certificateValidityPeriod: 8760h/d' >/root/cluster.yaml
		hactl apply --config /root/cluster.yaml --allow-outage`)
	command := must(t, cp, "kubeadm", "token", "create", "--print-join-command")
	mustHactl(t, worker, append(strings.Fields(command)[1:], "--skip-check")...)
	for _, n := range []*nodes.Node{cp, worker} {
		if timers := must(t, n, "find", "/etc/systemd/system", "-name", "hactl-*.timer"); timers != "" {
			t.Errorf("%s has got %s", n.Name(), timers)
		}
	}
	status := hactl(t, cp, "status", "-o", "json").stdout
	for _, want := range []string{`"origin":"other"`, "hactl certs auto enable", "hactl etcd snapshot schedule enable"} {
		if !strings.Contains(status, want) {
			t.Errorf("status lacks %s:\n%s", want, status)
		}
	}
}

// TestUpgradeFixesOlderSoftware upgrades a cluster that the latest release has made, and whose file pins nothing.
func TestUpgradeFixesOlderSoftware(t *testing.T) {
	const installed = "/usr/local/bin/hactl"
	older := buildReleased(t, released.Latest)
	f := startNewcomer(t, nodes.Options{Name: "older-software", From: build.PatchBefore, ControlPlanes: 3, Workers: 1})
	cp, worker := f.Node("cp-1"), f.Node("worker-1")
	from, to := f.Versions().Kubernetes, f.Next().Kubernetes
	fatalIf(t, f.laptop.CopyTo(t.Context(), older, installed, 0o755))
	f.onLaptop(t, fmt.Sprintf("hactl cluster new %s %s %s %s --virtual-ip %s/24 --kubernetes-version %s | sed /imageTag/d >cluster.yaml",
		cp.Address(), f.Node("cp-2").Address(), f.Node("cp-3").Address(), worker.Address(), nodes.SpareAddress, from))
	f.succeeds(t, "apply --yes", "Done.")
	software := func() string {
		images := kubectl(t, cp, "-n", "kube-system", "get", "pods", "-o", "jsonpath={..image}")
		return images + " " + kubectl(t, cp, "get", "nodes", "-o", "jsonpath={..containerRuntimeVersion}")
	}
	flawed := []string{"etcd:3.7.0", "flannel:v0.28.11", "containerd://2.4.3"}
	for _, program := range flawed {
		if running := software(); !strings.Contains(running, program) {
			t.Fatalf("the release has not installed %s: %s", program, running)
		}
	}

	fatalIf(t, f.laptop.CopyTo(t.Context(), binary, installed, 0o755))
	f.onLaptop(t, fmt.Sprintf("sed -i s/%s/%s/ cluster.yaml", from, to))
	t.Log(f.succeeds(t, "apply --yes", "Done."))
	eventually(t, time.Minute, "software without known flaws", func() (bool, string) {
		running := software()
		return !slices.ContainsFunc(flawed, func(program string) bool { return strings.Contains(running, program) }), running
	})
	f.succeeds(t, "apply --yes", "Nothing to do")
	t.Log(f.succeeds(t, "status"))
}
