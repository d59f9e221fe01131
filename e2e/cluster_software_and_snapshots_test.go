//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

const hostVersions = `containerd --version | cut -d' ' -f3; runc --version | head -1 | cut -d' ' -f3; /opt/cni/bin/bridge --version 2>&1 | head -1 | cut -d' ' -f4`

// TestFileSoftware begins as the README does, and updates the software of the hosts and flannel.
func TestFileSoftware(t *testing.T) {
	f, software := startSite(t, nodes.Options{Name: "file-software", ControlPlanes: 3, Workers: 1}, "stacked")
	cp, worker := f.Node("cp-1"), f.Node("worker-1")
	hosts := []*nodes.Node{cp, f.Node("cp-2"), f.Node("cp-3"), worker}
	for _, n := range hosts {
		fatalIf(t, n.CopyTo(t.Context(), software.Seccomp, "/usr/local/lib/libseccomp.so.2", 0o644))
		must(t, n, "ldconfig")
	}
	f.file = mustHactl(t, f.laptop, "cluster", "new", "10.0.0.11", "10.0.0.12", "10.0.0.13", "10.0.0.21", "--virtual-ip", "10.0.0.100/24").stdout
	f.edit(t, "kind: Hosts\n", fmt.Sprintf(`kind: Hosts
  containerd: %[1]s
  runc: %[4]s
  cniPlugins: %[2]s
registries:
- {name: "%[3]s", caFile: ca.crt, loginFile: login}
- {name: ghcr.io, mirrors: ["https://%[3]s"]}
`, build.OtherContainerd, build.OtherCNIPlugins, privateRegistry, build.OtherRunc))
	f.cluster(t, "apply --dry-run", 0, "there is no cluster yet")
	prerequisite(t, "Create", func(t *testing.T) { f.change(t, "apply") })
	t.Run("Merge", func(t *testing.T) {
		must(t, f.laptop, "env", "HOME=/root", "KUBECONFIG=", "sh", "-c", f.commandLine(t, "kubeconfig --merge"))
		copyFile(t, f.laptop, "/root/.kube/config", worker, "/root/own.conf")
		prints(t, worker, "kubectl --kubeconfig /root/own.conf get nodes -o name | wc -l", "4")
	})

	const updated = "v2.3.9 1.5.4 v1.10.0"
	*f = *f.with(t, build.OtherContainerd, "v2.3.9", build.OtherRunc, build.Runc, build.OtherCNIPlugins, "v1.10.0")
	t.Run("Update", func(t *testing.T) {
		const servers = "crictl ps -q --name '^(etcd|kube-apiserver)$' | sort"
		prints(t, worker, hostVersions, "v2.3.8 1.4.1 v1.9.0")
		running := must(t, cp, "sh", "-c", servers)
		withClients(t, f.Lab, virtualEndpoint(), "update of containerd, runc and the CNI plugins", 0,
			func(string) bool { return false }, func() { f.change(t, "apply", "is drained") })
		for _, n := range hosts {
			prints(t, n, hostVersions, updated)
		}
		prints(t, cp, servers, running)
		f.settled(t, "cp-1", 3)
	})
	for name, edit := range map[string][2]string{"BrokenContainerd": {"v2.3.9", build.BrokenContainerd}, "BrokenRunc": {build.Runc, build.BrokenRunc}} {
		t.Run(name, func(t *testing.T) {
			const untouched = "stat -c %i,%Y /usr/local/bin/containerd /usr/local/bin/runc; systemctl show -P MainPID containerd"
			before := map[*nodes.Node]string{}
			for _, n := range hosts[:3] {
				before[n] = must(t, n, "sh", "-c", untouched)
			}
			f.with(t, edit[0], edit[1]).cluster(t, "apply --yes --skip-check", 1, "worker-1: node update", "the previous binaries are back")
			for n, want := range before {
				prints(t, n, untouched, want)
			}
			prints(t, worker, hostVersions+"; systemctl is-active containerd", updated+" active")
			f.cluster(t, "apply", 0, "Nothing to do.")
		})
	}
	t.Run("Alone", func(t *testing.T) {
		mustHactl(t, worker, "node", "update", "containerd="+build.OtherContainerd)
		f.cluster(t, "plan", 0, "it has containerd "+build.OtherContainerd)
		mustHactl(t, worker, "node", "update", "--rollback")
		prints(t, worker, hostVersions, updated)
	})
	t.Run("Flannel", func(t *testing.T) {
		const tags = "kubectl -n kube-system get pods -l k8s-app=hactl-flannel -o jsonpath='{.items[*].spec.containers[0].image}' | grep -o 'v0[0-9.]*' | uniq -c"
		f.edit(t, "  cniPlugins:", "  flannel: v0.29.99\n  cniPlugins:")
		f.cluster(t, "apply --yes --skip-check", 1, "flannel v0.29.99 does not work, so v0.29.0 is back")
		prints(t, cp, tags, "4 v0.29.0")
		f.edit(t, "v0.29.99", build.OtherFlannel)
		f.change(t, "apply --allow-downgrade")
		prints(t, cp, tags, "4 "+build.OtherFlannel)
	})
}

// TestFileSnapshots replaces each control plane of a cluster behind a proxy, and restores a snapshot
// that a new one has saved.
func TestFileSnapshots(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "file-snapshots", Bare: true, ControlPlanes: 5}, "stacked")
	proxy := f.startProxy(t)
	f.put(t, "login", "robot:"+sitePassword+"\n")
	f.edit(t, "- {name: worker-1, address: 10.0.0.21}\n", "")
	f.edit(t, "hosts:\n", fmt.Sprintf(`runPodsOnControlPlanes: true
proxy: {url: "http://%s", loginFile: login}
snapshots: {every: 12h, recipients: [%q]}
hosts:
`, proxy.address, must(t, f.laptop, "cat", "/root/.ssh/id_ed25519.pub")))
	f.change(t, "apply")
	planes := []string{"cp-1", "cp-2", "cp-3"}
	t.Run("Proxy", func(t *testing.T) {
		var want []string
		for _, name := range planes {
			want = append(want, f.Node(name).Address().String()+" 10.77.0.1", f.Node(name).Address().String()+" 10.77.0.1:5000")
		}
		proxy.mu.Lock()
		defer proxy.mu.Unlock()
		if got := slices.Sorted(maps.Keys(proxy.asked)); !slices.Equal(got, want) {
			t.Errorf("the proxy was asked for %q, want %q", got, want)
		}
	})

	for i, next := range []int{4, 5, 1} {
		if next == 1 { // the first machine, reinstalled
			f.wipe(t, "cp-1")
		}
		const entry = "- {name: cp-%d, address: 10.0.0.1%[1]d, role: control-plane}\n"
		old := fmt.Sprintf(entry, i+1)
		f.file += fmt.Sprintf(entry, next)
		f.with(t, old, strings.Replace(old, ",", ", absent: true,", 1)).change(t, "apply --skip-check")
		f.edit(t, old, "")
		if planes = append(planes[1:], fmt.Sprint("cp-", next)); len(f.scheduled(t, planes...)) == 0 {
			t.Errorf("none of %v has a snapshot", planes)
		}
	}
	f.cluster(t, "apply", 0, "Nothing to do.")

	// Without a snapshot of this period, the next run of a timer saves one.
	cp := f.Node("cp-5")
	kubectl(t, cp, "create", "namespace", "late")
	kubectl(t, cp, "-n", "kube-system", "delete", "configmap", "hactl-snapshots")
	must(t, cp, "sh", "-ec", "rm -f "+snapshotDir+"/*; systemctl start hactl-snapshots.service")
	saved := f.scheduled(t, "cp-5")
	if len(saved) != 1 {
		t.Fatalf("the timer has saved %q", saved)
	}
	copyFile(t, cp, saved[0], f.laptop, "/root/saved")
	f.wipe(t, planes...)
	f.change(t, "recover --snapshot saved --identity .ssh/id_ed25519")
	kubectl(t, cp, "get", "namespace", "late")
	if len(f.scheduled(t, planes...)) == 0 {
		t.Error("the restored cluster has no snapshot")
	}
	f.settled(t, "cp-5", 3)
	f.cluster(t, "apply", 0, "Nothing to do.")
}

// scheduled checks that hosts have the timer, and returns their snapshots.
func (f *fleetLab) scheduled(t *testing.T, hosts ...string) (files []string) {
	t.Helper()
	for _, name := range hosts {
		prints(t, f.Node(name), "systemctl is-active hactl-snapshots.timer", "active")
		files = append(files, strings.Fields(run(t, f.Node(name), "find", snapshotDir, "-type", "f").stdout)...)
	}
	return files
}
