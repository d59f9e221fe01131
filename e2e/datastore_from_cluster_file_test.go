//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

// restoreSQL loses the only control plane, and restores the snapshot that its timer has saved.
func (f *fleetLab) restoreSQL(t *testing.T, reinstalled func()) {
	cp := f.Node("cp-1")
	kubectl(t, cp, "create", "configmap", "saved")
	f.edit(t, "\nhosts:", "\nsnapshots: {recipients: ['"+must(t, f.laptop, "cat", "/root/.ssh/id_ed25519.pub")+"']}\nhosts:")
	f.change(t, "apply")
	kubectl(t, cp, "create", "configmap", "later")
	f.cluster(t, "snapshot verify latest --identity .ssh/id_ed25519", 0, "A restore would bring back the cluster.")
	f.cluster(t, "snapshot fetch latest saved.snapshot", 0)
	const restore = "recover --snapshot saved.snapshot --identity .ssh/id_ed25519"
	f.cluster(t, restore+" --yes", 5, "the cluster works")
	fatalIf(t, cp.Wipe(t.Context()))
	fatalIf(t, laptop.Admit(t.Context(), f.Lab, cp))
	reinstalled()
	f.change(t, restore)
	prints(t, cp, "kubectl get configmaps saved later --ignore-not-found -o name; systemctl is-active hactl-kine", "configmap/saved active")
	f.cluster(t, "plan", 0, "Nothing to do.")
}

// TestSmallClusterGrowsUp begins with SQLite and room for two nodes.
func TestSmallClusterGrowsUp(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "growth", Bare: true, ControlPlanes: 3, Workers: 1}, "single")
	s := shopLab{f, f.Node("cp-1")}
	f.edit(t, "kubernetesVersion:", "controlPlaneEndpoint: 10.0.0.11:6443\nnetworking: {podSubnet: 10.244.0.0/23}\nkubernetesVersion:")
	f.edit(t, "---\n", "---\n{apiVersion: hactl.io/v1alpha1, kind: HighAvailability, datastore: {type: sqlite}}\n---\n")
	f.file += "- {name: worker-1, address: 10.0.0.21}\n"
	f.change(t, "apply")
	prerequisite(t, "Restore", func(t *testing.T) { f.restoreSQL(t, func() {}) })

	s.objects(t, shape("DaemonSet", "web", "app: web", 0, "tolerations: [{operator: Exists}],"))
	kubectl(t, s.cp, "rollout", "status", "daemonset/web", "--timeout=2m")
	worker := f.Node("worker-1")
	process := must(t, worker, "pgrep", "-x", "echo")
	f.file += "- {name: cp-2, address: 10.0.0.12, role: control-plane}\n"
	f.with(t, "10.0.0.12, role: control-plane", "10.0.0.12").cluster(t, "plan", 5, "podSubnet: 10.244.0.0/22")
	f.file += "- {name: cp-3, address: 10.0.0.13, role: control-plane}\n"
	f.edit(t, "/23", "/22")
	f.edit(t, "type: sqlite", "type: etcd")
	f.change(t, "apply --allow-outage")
	f.hasNodes(t, "cp-1", "cp-1 cp-2 cp-3 worker-1")
	kubectl(t, s.cp, "get", "configmap", "saved")
	prints(t, worker, "pgrep -x echo", process)
	prints(t, s.cp, "kubectl -n kube-system get configmap kube-proxy -o yaml | grep clusterCIDR", "clusterCIDR: 10.244.0.0/22")
	t.Run("SourceAddress", s.seesTrueSources)
	t.Run("ServiceRange", s.addsServiceRange)
}

// seesTrueSources connects a pod of the old range with one of the added part, in both directions.
func (s shopLab) seesTrueSources(t *testing.T) {
	kubectl(t, s.cp, "rollout", "status", "daemonset/web", "--timeout=2m")
	address := func(node string) string {
		return s.sh(t, "kubectl get pods -l app=web -o jsonpath={..status.podIP} --field-selector spec.nodeName="+node)
	}
	const inPod = "nsenter -n -t $(pgrep -nx echo) "
	for from, to := range map[string]string{"worker-1": "cp-2", "cp-2": "worker-1"} {
		must(t, s.Node(to), "sh", "-c", inPod+"iptables -A INPUT -p tcp --dport 8080 ! -s "+address(from)+" -j REJECT")
		must(t, s.Node(from), "sh", "-c", inPod+"timeout 10 bash -c '</dev/tcp/"+address(to)+"/8080'")
	}
}

func (s shopLab) addsServiceRange(t *testing.T) {
	s.put(t, "services.yaml", "{apiVersion: networking.k8s.io/v1, kind: ServiceCIDR, metadata: {name: more}, spec: {cidrs: [10.112.0.0/16]}}")
	s.with(t, "\nhosts:", "\nmanifests: [services.yaml]\nhosts:").change(t, "apply --skip-check")
	s.objects(t, "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {clusterIP: 10.112.0.9, selector: {app: web}, ports: [{port: 8080}]}}")
	eventually(t, time.Minute, "the Service in the further range", func() (bool, string) {
		o := run(t, s.cp, "timeout", "2", "bash", "-c", "</dev/tcp/10.112.0.9/8080")
		return o.code == 0, o.stderr
	})
}

// TestPostgresFromFile restores a cluster into an empty database.
func TestPostgresFromFile(t *testing.T) {
	t.Parallel()
	restoreIntoEmptyDatabase(t, "postgres", `su - postgres -c 'createdb --owner hactl empty'`)
}

func TestMySQLFromFile(t *testing.T) {
	t.Parallel()
	restoreIntoEmptyDatabase(t, "mysql", `mariadb -e 'create database empty; grant all on empty.* to hactl'`)
}

// restoreIntoEmptyDatabase takes the type of the datastore, and a script for its server that creates the database "empty".
func restoreIntoEmptyDatabase(t *testing.T, datastore, createEmpty string) {
	f := startFleet(t, nodes.Options{Name: datastore + "-file", ControlPlanes: 1, EtcdHosts: 1}, "single")
	d, cp := startDatabases(t, f.Lab), f.Node("cp-1")
	must(t, d.server, "mariadb", "-e", "set global auto_increment_increment = 1")
	equip := func() {
		installKine(t, f.Lab)
		installCrictl(t, f.Lab)
		fatalIf(t, f.PodNetwork(t.Context(), podCIDR))
		must(t, cp, "sh", "-c", "rm -rf "+databaseDir+"; echo "+d.server.Address().String()+" db.example.com >>/etc/hosts")
	}
	equip()
	f.put(t, "password", databasePassword+"\n")
	f.put(t, "ca.crt", must(t, d.server, "cat", "/root/ca.crt")+"\n")
	f.edit(t, "---\n", strings.ReplaceAll(`networking: {podSubnet: `+podCIDR+`}
---
{apiVersion: hactl.io/v1alpha1, kind: HighAvailability,
  datastore: {type: `+datastore+`, endpoint: db.example.com/kubernetes, user: hactl, passwordFile: DIR/password, caFile: DIR/ca.crt}}
---
`, "DIR", databaseDir))
	f.edit(t, "podNetwork: flannel", strings.ReplaceAll(
		"files: [{from: password, to: DIR/password, role: control-plane}, {from: ca.crt, to: DIR/ca.crt, role: control-plane}]", "DIR", databaseDir))
	f.change(t, "apply")
	f.restoreSQL(t, func() {
		equip()
		must(t, d.server, "sh", "-c", createEmpty)
		f.edit(t, "/kubernetes, user", "/empty, user")
	})
}
