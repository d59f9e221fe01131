//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/load"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestRotateCA follows the page on three control planes and a worker, under load.
func TestRotateCA(t *testing.T) {
	lab, joins := balanced(t, "rotateca", 2, "")
	cp, worker := lab.Node("cp-1"), lab.Node("worker-1")
	hosts := []*nodes.Node{cp, lab.Node("cp-2"), lab.Node("cp-3"), worker}
	mustJoin(t, worker, joins)
	network(t, lab)
	p, r := openPage(t, lab, "ca-rotation.md"), rotator{lab: lab, cp: cp}
	r.startClient(t)
	r.leak(t)
	r.leakWorks(t, true, hosts...)
	clients := &rotationClients{lab: lab, endpoint: lab.Endpoint()}

	prerequisite(t, "Trust", func(t *testing.T) {
		clients.during(t, func() { p.section(t, "1. Trust both") })
	})
	t.Run("Refusals", func(t *testing.T) {
		refusesUnchanged(t, cp, "--finish needs stage", r.args("--finish")...)
		refusesUnchanged(t, worker, "must begin on a control plane", r.args("--finish")...)
		refusesUnchanged(t, cp, "must wait", r.args("sa")...)
		refusesUnchanged(t, cp, "must wait", "certs", "renew", "ca")
		refusesUnchanged(t, cp, "must wait", "upgrade", "node")
	})
	prerequisite(t, "Sign", func(t *testing.T) {
		clients.during(t, func() { p.section(t, "2. Sign with the new keys") })
	})
	t.Run("OldClients", func(t *testing.T) {
		kubectl(t, cp, "--kubeconfig", leaked+"/admin.conf", "get", "nodes")
		r.leakWorks(t, true, hosts...)
		r.podLogsIn(t, worker)
		refusesUnchanged(t, cp, "default/client-", r.args("--finish")...)
	})
	prerequisite(t, "Finish", func(t *testing.T) {
		p.section(t, "3. Move the clients")
		clients.during(t, func() { p.section(t, "4. Distrust the old keys") })
	})
	t.Logf("the stages took %s, and %d of %d requests failed", clients.took.Round(time.Second), clients.failed, clients.requests)
	if clients.took > budget.Time(10*time.Minute) {
		t.Error("the rotation is too slow")
	}
	t.Run("OldKeys", func(t *testing.T) {
		r.ends(t, "finished", "--finish")
		r.leakWorks(t, false, hosts...)
		if left := kubectl(t, cp, "-n", "kube-system", "get", "secrets", "-o", "name"); left != "" {
			t.Errorf("these can still let nodes join: %s", left)
		}
	})
	t.Run("Pods", func(t *testing.T) {
		r.podLogsIn(t, worker)
		workload(t, cp)
		waitHealthy(t, cp)
	})
	t.Run("KubeadmJoins", func(t *testing.T) { r.kubeadmJoins(t, lab.Node("worker-2")) })
}

// rotationClients use the cluster with the admin.conf from before each stage.
type rotationClients struct {
	lab              *nodes.Lab
	endpoint         string
	ledger           load.Ledger
	took             time.Duration
	requests, failed int
}

func (c *rotationClients) during(t *testing.T, stage func()) {
	t.Helper()
	conf := must(t, c.lab.Node("cp-1"), "cat", "/etc/kubernetes/admin.conf")
	l, err := loadProfile().Start(t.Context(), []byte(conf), c.endpoint, c.lab.Dial)
	if err != nil {
		t.Fatal(err)
	}
	stop, began := c.ledger.Write(t.Context(), l), time.Now()
	stage()
	c.took += time.Since(began)
	stop()
	writes, err := c.ledger.Verify(t.Context(), l)
	r := l.Stop()
	c.requests, c.failed = c.requests+r.Requests, c.failed+len(r.Failed)
	t.Logf("%d writes are kept; %s", writes, r)
	if err != nil {
		t.Error(err)
	}
	for _, failure := range r.Failed {
		if strings.Contains(failure, "x509") || strings.Contains(failure, "Unauthorized") {
			t.Fatalf("a client was locked out: %s", failure)
		}
	}
}

// TestRotateCAExternal rotates all keys on v1.30, with a local balancer and an external etcd whose
// members run as services and as a pod.
func TestRotateCAExternal(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "rotateexternal", ControlPlanes: 1, Workers: 5, From: "v1.30"})
	cp, first, worker := lab.Node("cp-1"), lab.Node("worker-1"), lab.Node("worker-4")
	hosts := lab.Nodes()[:5]
	mustHactl(t, first, "etcd", "init")
	etcdHostJoin(t, lab)
	mustHactl(t, first, "etcd", "credentials", "export", "--directory", "/root/client")
	copyDir(t, first, "/root/client", cp, pkiDir)
	args := []string{"init", "--kubernetes-version", "v1.30.3", "--pod-network-cidr", podCIDR, "--api-balancer", "local", "-o", "json"}
	for _, n := range hosts[1:4] {
		args = append(args, fmt.Sprintf("--etcd-endpoints=https://%s:2379", n.Address()))
	}
	var joins initResult
	result(t, mustHactl(t, cp, args...).stdout, &joins)
	mustJoin(t, worker, joins)
	network(t, lab)
	r := rotator{lab: lab, cp: cp, flags: []string{"--allow-outage"}}
	r.startClient(t)

	t.Run("NodeOff", func(t *testing.T) {
		must(t, worker, "systemctl", "stop", "kubelet")
		refusesUnchanged(t, cp, "these do not work: "+worker.Name(), r.args("all")...)
		must(t, worker, "systemctl", "start", "kubelet")
	})
	prerequisite(t, "Rollback", func(t *testing.T) {
		r.drive(t, "all")
		r.leak(t)
		r.leakWorks(t, true, hosts...)
		forced := rotator{lab: lab, cp: cp, flags: []string{"--allow-outage", "--force"}} // the client gets a new token file
		forced.ends(t, "rolled-back", "--rollback")
		r.leakWorks(t, false, hosts...)
		r.podLogsIn(t, worker)
	})
	t.Run("Finish", func(t *testing.T) {
		r.leak(t)
		r.drive(t, "all")
		r.leakWorks(t, true, hosts...)
		r.ends(t, "finished", "--finish", "--force")
		r.leakWorks(t, false, hosts...)
		for _, n := range hosts {
			if has := run(t, n, "test", "-e", pkiDir+"/etcd/ca.key").code == 0; has != (n == first) {
				t.Errorf("%s has the key of etcd's CA: %t", n.Name(), has)
			}
		}
		r.podLogsIn(t, worker)
		workload(t, cp)
		mustHactl(t, worker, "lb", "agent", "status")
		r.kubeadmJoins(t, lab.Node("worker-5"))
	})
}
