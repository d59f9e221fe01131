//go:build linux && e2e && soak

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// realLab has nodes that run the applications of testdata/applications.yaml.
type realLab struct {
	shopLab
	planes []*nodes.Node
}

const localVolume = `---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: %[1]s}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce],
  local: {path: /srv/%[1]s}, claimRef: {namespace: default, name: data-%[1]s},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%s]}]}]}}}}
`

func startRealLab(t *testing.T) *realLab {
	f := startFleet(t, nodes.Options{Name: "real-applications", ControlPlanes: 3, From: build.PatchBefore}, "stacked")
	l := &realLab{shopLab{f, f.Node("cp-1")}, []*nodes.Node{f.Node("cp-1"), f.Node("cp-2"), f.Node("cp-3")}}
	installCrictl(t, f.Lab)
	fatalIf(t, f.PodNetwork(t.Context(), podCIDR))
	f.edit(t, f.Next().Kubernetes, f.Versions().Kubernetes+"\nnetworking: {podSubnet: "+podCIDR+"}")
	f.edit(t, "kind: Hosts\npodNetwork: flannel\n", localMirror+"runPodsOnControlPlanes: true\n")
	f.edit(t, "- {name: worker-1, address: 10.0.0.21}\n", "")
	f.change(t, "apply")
	l.install(t, "")
	l.complete(t)
	return l
}

// install creates the applications, or only the one with a name, and the table for the client of PostgreSQL.
func (l *realLab) install(t *testing.T, only string) {
	images, err := build.Applications(t.Context(), build.Options{Progress: os.Stderr})
	fatalIf(t, err)
	clients, err := build.Databases(t.Context(), build.Options{Progress: os.Stderr})
	fatalIf(t, err)
	objects, err := os.ReadFile("testdata/applications.yaml")
	fatalIf(t, err)
	if only == "postgres" { // which comes first
		objects, _, _ = bytes.Cut(objects, []byte("apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: store}"))
	}
	fatalIf(t, l.laptop.CopyTo(t.Context(), clients, "/root/databases.tar", 0o600))
	must(t, l.laptop, "tar", "-C", "/", "--keep-directory-symlink", "-xf", "/root/databases.tar", "./usr/lib")
	var members []string
	for i, n := range l.planes {
		fatalIf(t, n.CopyTo(t.Context(), images, "/root/images.tar", 0o600))
		for _, pod := range []string{fmt.Sprint("postgres-", i), fmt.Sprint("store-", i)} {
			must(t, n, "mkdir", "/srv/"+pod)
			objects = fmt.Appendf(objects, localVolume, pod, n.Name())
		}
		members = append(members, fmt.Sprintf("store-%d=http://%s:3380", i, n.Address()))
	}
	onEach(t, l.planes, "ctr -n k8s.io images import --local /root/images.tar; rm /root/images.tar; sync -f /root")
	l.objects(t, strings.NewReplacer("DEBIAN_IMAGE", build.ApplicationsImage, "ETCD_IMAGE", "registry.k8s.io/etcd:"+l.Versions().Etcd,
		"MEMBERS", strings.Join(members, ",")).Replace(string(objects)))
	l.awaitStandby(t)
	_, err = l.sql(t.Context(), "create table orders (id bigint primary key)")
	fatalIf(t, err)
}

func (l *realLab) complete(t *testing.T) {
	for _, workload := range []string{"statefulset/store", "daemonset/nginx"} {
		kubectl(t, l.cp, "rollout", "status", workload, "--timeout=3m")
	}
	l.awaitStandby(t)
}

func (l *realLab) awaitStandby(t *testing.T) {
	kubectl(t, l.cp, "rollout", "status", "statefulset/postgres", "--timeout=3m")
	eventually(t, 2*time.Minute, "a synchronous standby", func() (bool, string) {
		state, err := l.sql(t.Context(), "select sync_state from pg_stat_replication")
		return state == "sync", fmt.Sprint(state, err)
	})
}

// upkeep runs a command of hactl cluster, during which the applications must stay available. It returns
// PostgreSQL's longest gap.
func (l *realLab) upkeep(t *testing.T, args string) time.Duration {
	l.complete(t)
	gap, outages := l.inUse(t, func() { l.change(t, args) })
	if outages > 0 {
		t.Error("etcd has lacked a quorum, or no nginx has answered")
	}
	return gap
}

// keepsLeader is upkeep after which the same process takes writes. Patroni restarts one that steps down.
func (l *realLab) keepsLeader(t *testing.T, args string) {
	const leader = "select inet_server_addr(), pg_postmaster_start_time()"
	before, err := l.sql(t.Context(), leader)
	fatalIf(t, err)
	l.upkeep(t, args)
	after, err := l.sql(t.Context(), leader)
	if err != nil || after != before {
		t.Errorf("the leader was %s, and is %s: %v", before, after, err)
	}
}

// TestRealApplications maintains a cluster under applications that others wrote, and then gives it bad changes.
func TestRealApplications(t *testing.T) {
	l := startRealLab(t)
	t.Run("BadLeader", l.badLeader)
	t.Run("Renewal", func(t *testing.T) { l.keepsLeader(t, "renew all") })
	t.Run("Flag", func(t *testing.T) {
		l.edit(t, "networking:", "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}\nnetworking:")
		l.keepsLeader(t, "apply")
	})
	t.Run("Reboot", func(t *testing.T) { l.upkeep(t, "reboot") })
	t.Run("Upgrade", func(t *testing.T) {
		l.edit(t, l.Versions().Kubernetes, l.Next().Kubernetes)
		l := &realLab{shopLab{l.with(t, "\nhosts:", "\n"+patroniCheck(t)+"hosts:"), l.cp}, l.planes}
		onEach(t, l.planes, "rm -f /srv/postgres-*/evictions")
		l.switchesQuickly(t, l.upkeep(t, "apply --no-snapshot --adopt-kubelets"))
		runsRelease(t, l.planes[2], l.Next())
	})
	t.Run("PlainLoop", l.plainLoop)
	t.Run("BadBoot", l.badBoot)
}

// badLeader gives the controller managers a range that lacks those of the Nodes, which only a leader notices.
func (l *realLab) badLeader(t *testing.T) {
	l.with(t, "networking:", "controllerManager: {extraArgs: [{name: cluster-cidr, value: 10.50.0.0/16}]}\nnetworking:").
		cluster(t, "apply --yes", 1, "fails as the leader")
	onEach(t, l.planes, "! grep 10.50.0.0 /etc/kubernetes/manifests/*")
	kubectl(t, l.cp, "create", "deployment", "new", "--image", build.EchoImage)
	kubectl(t, l.cp, "rollout", "status", "deployment/new", "--timeout=1m")
	kubectl(t, l.cp, "delete", "deployment/new")
	l.cluster(t, "apply --yes", 0)
}

func bootOf(t *testing.T, n *nodes.Node) string {
	return must(t, n, "cat", "/proc/sys/kernel/random/boot_id")
}

// plainLoop measures what operators do without hactl.
func (l *realLab) plainLoop(t *testing.T) {
	l.complete(t)
	l.inUse(t, func() {
		for i, n := range l.planes {
			other := l.planes[(i+1)%len(l.planes)]
			server := "--server=https://" + other.Address().String() + ":6443"
			kubectl(t, other, server, "drain", n.Name(), "--ignore-daemonsets", "--delete-emptydir-data")
			fatalIf(t, n.Shutdown(t.Context()))
			fatalIf(t, n.Boot(t.Context()))
			for _, state := range []string{"jsonpath={.status.nodeInfo.bootID}=" + bootOf(t, n), "condition=Ready"} {
				kubectl(t, other, server, "wait", "node/"+n.Name(), "--for="+state, "--timeout=3m")
			}
			kubectl(t, other, server, "uncordon", n.Name())
		}
	})
}

// badBoot gives all hosts a firewall that drops the pods' traffic from their next boot on.
func (l *realLab) badBoot(t *testing.T) {
	l.complete(t)
	kubectl(t, l.cp, "delete", "statefulset/postgres") // so that only the check can notice it
	onEach(t, l.planes, `printf '[Service]\nExecStart=iptables -t raw -A PREROUTING -i host0 -s `+podCIDR+
		` -j DROP\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/wall.service; systemctl enable wall`)
	before := bootOf(t, l.planes[1]) + bootOf(t, l.planes[2])
	l.cluster(t, "reboot --yes", 1, "no further node is changed")
	if bootOf(t, l.planes[1])+bootOf(t, l.planes[2]) != before {
		t.Error("a second host has been rebooted")
	}
}
