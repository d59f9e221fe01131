//go:build linux && e2e && soak

package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestSplitAndGoBack takes the README's cluster, with encrypted Secrets, back to a snapshot and forth again, and ends
// a split in favor of each side.
func TestSplitAndGoBack(t *testing.T) {
	f := startFrugalFleet(t, nodes.Options{Name: "split", Bare: true, ControlPlanes: 3, Workers: 1}, "stacked")
	f.edit(t, "kind: HighAvailability\n", "kind: HighAvailability\nsecretsEncryption: true\n")
	f.change(t, "apply")
	planes := []string{"cp-1", "cp-2", "cp-3"}
	t.Run("KeepRestored", func(t *testing.T) { f.endsSplit(t, planes, "cp-2", "cp-1,cp-3") })
	t.Run("GoBack", func(t *testing.T) { f.goesBackAndForth(t, planes) })
	t.Run("SingleObject", f.getsBackOneObject)
	t.Run("KeepMajority", func(t *testing.T) { f.endsSplit(t, planes, "cp-1", "cp-1") })
}

// TestSplitEtcdHosts does the same with three etcd hosts.
func TestSplitEtcdHosts(t *testing.T) {
	f := startFrugalFleet(t, nodes.Options{Name: "split-etcd", Bare: true, ControlPlanes: 1, Workers: 1, EtcdHosts: 3}, "single")
	f.edit(t, "hosts:\n", `hosts:
- {name: etcd-1, address: 10.0.0.31, role: etcd}
- {name: etcd-2, address: 10.0.0.32, role: etcd}
- {name: etcd-3, address: 10.0.0.33, role: etcd}
- {name: worker-1, address: 10.0.0.21}
`)
	f.change(t, "apply")
	planes := []string{"cp-1"}
	t.Run("GoBack", func(t *testing.T) { f.goesBackAndForth(t, planes) })
	t.Run("KeepRestored", func(t *testing.T) { f.endsSplit(t, planes, "etcd-2", "etcd-1,etcd-3") })
	t.Run("KeepMajority", func(t *testing.T) { f.endsSplit(t, planes, "etcd-1", "etcd-1") })
}

// serveAll checks that each API server has only the wanted one of some objects.
func (f *fleetLab) serveAll(t *testing.T, planes []string, kind, want string, among ...string) {
	t.Helper()
	for _, name := range planes {
		cp := f.Node(name)
		all := kubectl(t, cp, "get", kind, "-o", "jsonpath={.items[*].metadata.name}", "--server", "https://"+cp.Address().String()+":6443")
		got := slices.DeleteFunc(strings.Fields(all), func(object string) bool { return !slices.Contains(among, object) })
		if !slices.Equal(got, []string{want}) {
			t.Errorf("of the %s %q, %s has %q, want %q", kind, among, name, got, want)
		}
	}
}

var givenUpName = regexp.MustCompile(`before-recovery-\S+\.snapshot`)

func (f *fleetLab) goesBackAndForth(t *testing.T, planes []string) {
	const key = " --identity .ssh/id_ed25519"
	cp, worker := f.Node("cp-1"), f.Node("worker-1")
	deploy := func(namespace string) {
		kubectl(t, cp, "create", "namespace", namespace)
		kubectl(t, cp, "-n", namespace, "create", "secret", "generic", "password", "--from-literal=of="+namespace)
		kubectl(t, cp, "-n", namespace, "create", "deployment", namespace, "--image", build.EchoImage)
		kubectl(t, cp, "-n", namespace, "expose", "deployment", namespace, "--port=80")
		kubectl(t, cp, "-n", namespace, "rollout", "status", "deployment", namespace, "--timeout=3m")
	}
	// The kubelet and kube-proxy stand for the controllers that outlive a restore.
	runs := func(namespace, gone string) {
		t.Helper()
		f.serveAll(t, planes, "namespaces", namespace, "shop", "later")
		if got := kubectl(t, cp, "-n", namespace, "get", "secret", "password", "-o", "go-template={{.data.of | base64decode}}"); got != namespace {
			t.Errorf("the Secret of %s has %q", namespace, got)
		}
		eventually(t, 2*time.Minute, "the worker follows the data", func() (bool, string) {
			seen := run(t, worker, "sh", "-c", "cat /proc/[0-9]*/environ | tr '\\0' ' '; iptables-save; nft list ruleset").stdout
			has := func(name string) (pod, service bool) {
				return strings.Contains(seen, "HOSTNAME="+name+"-"), strings.Contains(seen, name+"/"+name)
			}
			pod, service := has(namespace)
			stalePod, staleService := has(gone)
			return pod && service && !stalePod && !staleService, seen
		})
		kubectl(t, cp, "-n", namespace, "wait", "pods", "--all", "--for=condition=Ready", "--timeout=2m")
		f.settled(t, "cp-1", 3)
	}
	deploy("shop")
	if !f.cluster(t, "snapshot save saved --recipients-file .ssh/id_ed25519.pub", 0) {
		t.FailNow()
	}
	kubectl(t, cp, "delete", "namespace", "shop", "--timeout=3m")
	deploy("later")
	uid := kubectl(t, cp, "get", "node", "worker-1", "-o", "jsonpath={.metadata.uid}")

	f.cluster(t, "recover --yes --snapshot saved"+key, 5, "--allow-data-loss")
	f.change(t, "recover --allow-data-loss --snapshot saved"+key, "the snapshot is ", "the API is down until", "recover --snapshot before-recovery-")
	runs("shop", "later")
	if now := kubectl(t, cp, "get", "node", "worker-1", "-o", "jsonpath={.metadata.uid}"); now != uid {
		t.Error("the worker has another Node")
	}

	name := givenUpName.FindString(must(t, f.laptop, "sh", "-c", f.commandLine(t, "snapshot list")))
	f.change(t, "recover --allow-data-loss --snapshot "+name+key)
	runs("later", "shop")
	f.cluster(t, "plan", 0)
}

// getsBackOneObject uses the node commands.
func (f *fleetLab) getsBackOneObject(t *testing.T) {
	cp := f.Node("cp-1")
	kubectl(t, cp, "create", "configmap", "prices", "--from-literal=tea=3")
	mustHactl(t, cp, "etcd", "snapshot", "save", "/root/plain.snapshot", "--plain")
	kubectl(t, cp, "delete", "configmap", "prices")
	must(t, cp, "env", admin, "sh", "-c", "hactl etcd snapshot get /root/plain.snapshot configmap/prices | kubectl create -f -")
	if got := kubectl(t, cp, "get", "configmap", "prices", "-o", "jsonpath={.data.tea}"); got != "3" {
		t.Errorf("the object has %q", got)
	}
}

// endsSplit restores a snapshot by hand on one host, and gives up the data of others.
func (f *fleetLab) endsSplit(t *testing.T, planes []string, restored, lost string) {
	cp, n := f.Node("cp-1"), f.Node(restored)
	unit := "kubelet"
	if !slices.Contains(planes, restored) {
		unit = "hactl-etcd"
	}
	older, newer := "older-"+restored, "newer-"+restored
	kubectl(t, cp, "create", "configmap", older)
	mustHactl(t, n, "etcd", "snapshot", "save", "/root/by-hand.snapshot", "--plain")
	kubectl(t, cp, "delete", "configmap", older)
	kubectl(t, cp, "create", "configmap", newer)
	must(t, n, "bash", "-ec", `cd /root; PATH=$PATH:/proc/$(pgrep -x etcd)/root/usr/local/bin
		tail -n +2 by-hand.snapshot | head -c -65 | tar -x -f - etcd.db
		etcdutl snapshot restore etcd.db --data-dir restored
		hactl node stop --yes
		mv /var/lib/etcd/member member.old; mv restored/member /var/lib/etcd
		rm /var/lib/hactl/maintenance.json; systemctl start $0`, unit)
	eventually(t, 3*time.Minute, "the restored member answers", func() (bool, string) {
		facts := hactl(t, n, "node", "facts", "--etcd-log").stdout
		return strings.Contains(facts, "quorum: true"), facts
	})

	sides := []string{"etcd has split into two clusters", "keep the data of the majority", "hactl cluster recover --lost " + restored + "\n"}
	f.cluster(t, "status", 1, sides...)
	f.cluster(t, "repair --yes", 5, sides...)
	f.cluster(t, "recover --yes", 5, sides...)
	if seen := hactl(t, cp, "status", "--timeout=15s").stdout; !strings.Contains(seen, sides[0]) || !strings.Contains(seen, restored+": cluster ID") {
		t.Errorf("the status of a node does not show the sides:\n%s", seen)
	}

	f.change(t, "recover --lost "+lost, "recover --snapshot before-recovery-")
	want := older
	if lost == restored {
		want = newer
	}
	f.serveAll(t, planes, "configmaps", want, older, newer)
	f.settled(t, "cp-1", 3)
	f.cluster(t, "status", 0)
}
