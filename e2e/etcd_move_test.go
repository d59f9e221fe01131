//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

const threeEtcdHosts = `- {name: etcd-1, address: 10.0.0.31, role: etcd}
- {name: etcd-2, address: 10.0.0.32, role: etcd}
- {name: etcd-3, address: 10.0.0.33, role: etcd}
`

// killEverywhereAt kills hactl cluster and the commands on all hosts, once at each point.
func (f *fleetLab) killEverywhereAt(t *testing.T, args string, points ...string) {
	t.Helper()
	for _, p := range points {
		f.interrupt(t, args, func(kill func()) {
			kill()
			var all sync.WaitGroup
			for _, n := range f.Nodes() {
				all.Go(func() {
					_, _ = n.Run(t.Context(), "pkill", "-KILL", "-f", "^[^ ]*hactl[^ ]* (--output=json )?(etcd|apply|endpoint|lb install|node re|upgrade)")
				}) // most have none
			}
			all.Wait()
		}, p)
	}
}

// TestEtcdMove moves etcd to its own hosts and back, first with a kill in each step and then without.
func TestEtcdMove(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "move", ControlPlanes: 3, EtcdHosts: 3}, "stacked")
	installCrictl(t, f.Lab)
	f.edit(t, "- {name: worker-1, address: 10.0.0.21}\n", "")
	f.useLabNetwork(t)
	const quota = "etcd: {local: {extraArgs: [{name: quota-backend-bytes, value: \"8589934592\"}]}}\n"
	f.edit(t, "kubernetesVersion:", quota+"kubernetesVersion:")
	f.edit(t, "kind: HighAvailability\n", "kind: HighAvailability\nrenewCertificates: true\nsecretsEncryption: true\n")
	recipient := must(t, f.laptop, "cat", "/root/.ssh/id_ed25519.pub")
	f.edit(t, "kind: Hosts\n", "kind: Hosts\nmetricsDir: /var/lib/metrics\nsnapshots: {recipients: \""+recipient+"\"}\n")
	const apply = "apply --skip-check"
	f.change(t, apply)
	kubectl(t, f.Node("cp-1"), "create", "secret", "generic", "encrypted")
	stacked, cp := f.file, f.Node("cp-1")
	move := func(name, file string, with *nodes.Node, members string, kills ...string) {
		prerequisite(t, name, func(t *testing.T) {
			f.file = file
			exposed := f.besideClients(t, virtualEndpoint(), with, func() {
				f.killEverywhereAt(t, apply, kills...)
				f.change(t, apply)
			})
			if exposed > 5*time.Second { // one look can fail
				t.Errorf("for %s, etcd could not have lost a member", exposed)
			}
		})
		t.Run(name+"IsOrdinary", func(t *testing.T) { f.isOrdinary(t, members) })
	}
	external := strings.Replace(stacked, quota, "", 1) + threeEtcdHosts
	back := stacked + strings.ReplaceAll(threeEtcdHosts, "}", ", absent: true}")
	t.Run("Shared", func(t *testing.T) {
		client := etcdClient(t, f.Lab, cp)
		defer client.Close()
		if _, err := client.Put(t.Context(), "/calico/version", "1"); err != nil {
			t.Fatal(err)
		}
		f.file = external
		f.cluster(t, apply+" --yes", 5, "1 keys outside /registry/")
		f.settled(t, "cp-1", 3)
		if _, err := client.Delete(t.Context(), "/calico/version"); err != nil {
			t.Fatal(err)
		}
	})
	move("OutKilled", external, cp, "etcd-1 etcd-2 etcd-3",
		"etcd join.*: etcd-join progress", ": apply: control-plane progress", "node refresh: control-plane progress",
		"etcd move out: remove-etcd-member started", "etcd move out: set-aside started")
	move("BackKilled", back, f.Node("etcd-1"), "cp-1 cp-2 cp-3",
		"etcd move in: etcd-join progress", ": apply: control-plane progress", "node refresh: control-plane progress", `node remove etcd-2: \S+ started`)
	move("Out", external, cp, "etcd-1 etcd-2 etcd-3")
	move("Back", back, f.Node("etcd-1"), "cp-1 cp-2 cp-3")
	if kept := must(t, cp, "sh", "-c", "ls -d /var/lib/etcd*member.old-*/wal /var/lib/etcd/member.old-*/wal 2>/dev/null | wc -l"); kept != "2" {
		t.Errorf("%s copies of the earlier members' data, want 2", kept)
	}
}

// isOrdinary checks that hactl and kubeadm find nothing left of a move.
func (f *fleetLab) isOrdinary(t *testing.T, members string) {
	t.Helper()
	f.settled(t, "cp-1", 3)
	f.cluster(t, "apply --skip-check", 0, "Nothing to do.")
	cp, stacked := f.Node("cp-2"), strings.HasPrefix(members, "cp")
	list := must(t, cp, "hactl", "etcd", "member", "list")
	for _, name := range strings.Fields(members) {
		if !strings.Contains(list, " "+name+" ") {
			t.Errorf("%s is no member:\n%s", name, list)
		}
	}
	f.keepsUpkeep(t, strings.Fields(members))
	mustNotDiffer(t, cp)
	if out := must(t, cp, "kubeadm", "certs", "check-expiration"); strings.Contains(out, "MISSING") && !strings.Contains(out, "MISSING! super-admin") || strings.Contains(out, "etcd-peer") != stacked {
		t.Errorf("kubeadm sees:\n%s", out)
	}
	runKubeadm(t, f.Lab, cp, "upgrade", "node", "--dry-run")
}

// keepsUpkeep checks that the members have kept their quota, and that every timer can do its job.
func (f *fleetLab) keepsUpkeep(t *testing.T, members []string) {
	t.Helper()
	for _, name := range members {
		prints(t, f.Node(name), "curl -s 127.0.0.1:2381/metrics | grep ^etcd_server_quota_backend_bytes", "etcd_server_quota_backend_bytes 8.589934592e+09")
	}
	for _, name := range []string{"cp-2", members[2]} {
		const script = `systemctl is-active hactl-certs.timer hactl-snapshots.timer
			systemctl start hactl-certs.service hactl-snapshots.service
			grep -hE '^hactl.*(failed|unrestorable)' /var/lib/metrics/*`
		prints(t, f.Node(name), script, "active active hactl_certs_renewal_failed 0 hactl_snapshot_run_failed 0 hactl_snapshot_unrestorable 0")
	}
}
