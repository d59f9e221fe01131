//go:build linux && e2e && soak

package e2e

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// notReadyCounts returns how often the controller manager has marked each Node as NotReady.
func notReadyCounts(t *testing.T, cp *nodes.Node) map[string]int {
	t.Helper()
	counts := map[string]int{}
	events := kubectl(t, cp, "get", "events", "--field-selector", "reason=NodeNotReady,involvedObject.kind=Node,source=node-controller",
		"-o", `jsonpath={range .items[*]}{.involvedObject.name} {.count}{"\n"}{end}`)
	for line := range strings.Lines(events) {
		name, times, _ := strings.Cut(strings.TrimSpace(line), " ")
		count, _ := strconv.Atoi(times)
		counts[name] += max(count, 1)
	}
	return counts
}

func hasNoNewAlarm(t *testing.T, cp *nodes.Node, before map[string]int, except string) {
	t.Helper()
	after := notReadyCounts(t, cp)
	for name, count := range after {
		if name != except && count > before[name] {
			t.Errorf("the healthy Node %s has been marked as NotReady", name)
		}
	}
	t.Logf("marked as NotReady: %v before, %v now", before, after)
}

// alarmLab is a cluster with fast failover.
type alarmLab struct{ *attended }

// alarmWindow outlasts a change of the leader and the grace period, and evictionWindow also the pods' toleration.
const (
	alarmWindow    = 55 * time.Second
	evictionWindow = 80 * time.Second
)

// TestNoFalseAlarm turns fast failover on in a running cluster, and then does what could make healthy Nodes look dead.
func TestNoFalseAlarm(t *testing.T) {
	s := alarmLab{startAttended(t, "alarms")}
	s.makeFrugal(t)
	s.change(t, "apply --skip-check")
	s.turnOn(t)
	s.suffer(t)
}

// TestNoFalseAlarmOldest has the oldest version that gets DNS pods, and the field from the start.
func TestNoFalseAlarmOldest(t *testing.T) {
	s := alarmLab{startAttendedWith(t, nodes.Options{Name: "alarms", From: "v1.34.0", To: "v1.34"})}
	s.makeFrugal(t)
	s.turnOn(t)
	s.suffer(t)
}

func (s alarmLab) turnOn(t *testing.T) {
	s.edit(t, "kind: HighAvailability\n", fastFailover)
	s.change(t, "apply --skip-check")
	must(t, s.hosts[2], "pgrep", "-f", "node-monitor-grace-period=30s")
	kubectl(t, s.hosts[0], "-n", "kube-system", "rollout", "status", "daemonset/hactl-node-dns", "--timeout=2m")
}

func (s alarmLab) besideBusyProcess(t *testing.T, do func()) {
	before := notReadyCounts(t, s.hosts[0])
	t.Run("Run", func(t *testing.T) {
		takeProcessor(t)
		do()
	})
	hasNoNewAlarm(t, s.hosts[0], before, "")
}

func (s alarmLab) suffer(t *testing.T) {
	t.Run("BusyUpgrade", func(t *testing.T) { s.besideBusyProcess(t, func() { s.upgrade(t) }) })
	deployWeb(t, s.hosts[0], 4)
	t.Run("HolderDies", s.holderDies)
	t.Run("ServerFreezes", s.serverFreezes)
	t.Run("NoAPI", func(t *testing.T) {
		s.keepsPods(t, func() {
			onEach(t, s.hosts, "mv /etc/kubernetes/manifests/kube-apiserver.yaml /root")
			time.Sleep(2 * time.Minute)
			onEach(t, s.hosts, "mv /root/kube-apiserver.yaml /etc/kubernetes/manifests")
		})
	})
	t.Run("PowerCut", func(t *testing.T) {
		s.keepsPods(t, func() {
			each(t, s.allButLaptop(), func(n *nodes.Node) error { return n.PowerOff(t.Context()) })
			time.Sleep(alarmWindow / 2)
			each(t, s.allButLaptop(), func(n *nodes.Node) error { return n.Boot(t.Context()) })
		})
	})
}

// holderAndWitness returns the host with the virtual address, and another control plane.
func (s alarmLab) holderAndWitness(t *testing.T) (holder, witness *nodes.Node) {
	at := slices.IndexFunc(s.hosts, func(n *nodes.Node) bool { return strings.Contains(must(t, n, "ip", "-o", "address"), " "+s.vip+"/") })
	if at < 0 {
		t.Fatal("no host has the virtual address")
	}
	return s.hosts[at], s.hosts[(at+1)%len(s.hosts)]
}

func (s alarmLab) holderDies(t *testing.T) {
	holder, witness := s.holderAndWitness(t)
	before := notReadyCounts(t, witness)
	fatalIf(t, holder.CutOff(t.Context()))
	time.Sleep(alarmWindow)
	kubectl(t, witness, "wait", "--for=condition=Ready=Unknown", "node/"+holder.Name(), "--timeout=1m")
	hasNoNewAlarm(t, witness, before, holder.Name())
	fatalIf(t, holder.Reconnect(t.Context()))
	kubectl(t, witness, "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=3m")
}

// serverFreezes stops the API server that the worker's kubelet uses.
func (s alarmLab) serverFreezes(t *testing.T) {
	for _, n := range s.hosts { // the others leave the balancer for a moment, and the worker connects anew
		if n != s.hosts[1] {
			must(t, n, "iptables", "-I", "INPUT", "!", "-i", "lo", "-p", "tcp", "--dport", "6443", "--syn", "-j", "REJECT")
		}
	}
	must(t, s.Node("worker-1"), "sh", "-c", "sleep 5; systemctl restart kubelet; sleep 5")
	onEach(t, []*nodes.Node{s.hosts[0], s.hosts[2]}, "iptables -D INPUT 1; sleep 5")
	frozen, witness := s.hosts[1], s.hosts[0]
	before := notReadyCounts(t, witness)
	must(t, frozen, "sh", "-c", "p=$(pgrep -x kube-apiserver); kill -STOP $p; sleep 60; kill -CONT $p; sleep 5")
	hasNoNewAlarm(t, witness, before, frozen.Name())
	kubectl(t, witness, "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=3m")
}

// keepsPods checks that no pod is evicted after an outage, although each tolerates only 30 s.
func (s alarmLab) keepsPods(t *testing.T, outage func()) {
	cp := s.hosts[0]
	kubectl(t, cp, "rollout", "status", "deployment/web", "--timeout=3m")
	pods := func() string {
		return kubectl(t, cp, "get", "pods", "-l", "app=web", "-o", "jsonpath={range .items[*]}{.metadata.name}{.metadata.deletionTimestamp} {end}")
	}
	before := pods()
	outage()
	eventually(t, 4*time.Minute, "the API to return", func() (bool, string) {
		o := run(t, cp, "env", admin, "sh", "-c", "sleep 2; kubectl --request-timeout=3s get --raw /readyz")
		return o.code == 0, o.stderr
	})
	time.Sleep(evictionWindow)
	if after := pods(); after != before {
		t.Errorf("the pods were %s, and are %s", before, after)
	}
}
