package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/internal/plan"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// lifetime is one cluster that goes through what a user may do over the years.
type lifetime struct {
	*site
	random *rand.Rand

	// The rest of the file follows from these.
	hosts                          []entry
	versions                       []string // the current one, and those to come
	endpoint                       string
	verbosity, swappiness          int
	encrypted, hardened, snapshots bool
	installed                      int
}

const lifeQuota = "8589934592"

func (l *lifetime) named(role string) (names []string) {
	for _, h := range l.hosts {
		if h.role == role && !h.absent {
			names = append(names, h.name)
		}
	}
	return names
}

func (l *lifetime) stacked() bool { return len(l.named("etcd")) == 0 }

func (l *lifetime) pick(role string) string {
	names := l.named(role)
	return names[l.random.IntN(len(names))]
}

func (l *lifetime) install(role string) {
	l.installed++
	l.hosts = append(l.hosts, entry{name: fmt.Sprint(role[:1], l.installed), role: role, address: fmt.Sprint("10.1.0.", l.installed)})
}

func (l *lifetime) retire(names ...string) {
	for i, h := range l.hosts {
		l.hosts[i].absent = h.absent || slices.Contains(names, h.name)
	}
}

func (l *lifetime) writeFile() {
	var etcd, profile, snapshots string
	if l.stacked() {
		etcd = `etcd: {local: {extraArgs: [{name: quota-backend-bytes, value: "` + lifeQuota + `"}]}}`
	}
	if l.hardened {
		profile = "profile: hardened"
	}
	if l.snapshots {
		snapshots = "snapshots: {recipients: " + recipient + "}"
	}
	l.file = fmt.Sprintf(`apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
controlPlaneEndpoint: %s:8443
apiServer: {extraArgs: [{name: v, value: "%d"}]}
%s
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
loadBalancer: {virtualIP: 10.0.0.100/24}
renewCertificates: true
secretsEncryption: %t
%s
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: flannel
metricsDir: /var/lib/metrics
sysctls: {vm.swappiness: %d}
%s
hosts:
`, l.versions[0], l.endpoint, l.verbosity, etcd, l.encrypted || l.hardened, profile, l.swappiness, snapshots)
	for _, h := range l.hosts {
		l.file += fmt.Sprintf("- {name: %s, address: %s, role: %s, absent: %t}\n", h.name, h.address, h.role, h.absent)
	}
}

// run kills every third command halfway, and then repeats it.
func (l *lifetime) run(command func() outcome) {
	l.Helper()
	l.writeFile()
	if l.random.IntN(3) == 0 {
		killed := l.interruptAt(1+l.random.IntN(12), l.powerOffOperator)
		o := command()
		if !killed() {
			o.exits(0)
			return
		}
		l.Log("killed after", len(l.Changes), "changes")
		time.Sleep(2 * time.Minute)
	}
	command().exits(0)
}

// change applies the file, and then deletes the entries of the hosts that have left.
func (l *lifetime) change(lost ...string) {
	l.Helper()
	l.in.Lost = lost
	l.run(l.apply)
	l.in.Lost, l.hosts = nil, slices.DeleteFunc(l.hosts, func(h entry) bool { return h.absent })
	l.writeFile()
}

// lifeOperation is something that a user does. A nil possible means always.
type lifeOperation struct {
	name     string
	possible func(*lifetime) bool
	do       func(*lifetime)
}

func edited(edit func(*lifetime)) func(*lifetime) {
	return func(l *lifetime) {
		edit(l)
		l.change()
	}
}

func replacing(role string) func(*lifetime) {
	return edited(func(l *lifetime) {
		l.retire(l.pick(role))
		l.install(role)
	})
}

func losing(role string) func(*lifetime) {
	return func(l *lifetime) {
		lost := l.pick(role)
		l.Machines[lost].Off = true
		l.retire(lost)
		l.install(role)
		l.change(lost)
	}
}

func hasEtcdHosts(l *lifetime) bool { return !l.stacked() }

var lifeOperations = []lifeOperation{
	{"add a worker", nil, edited(func(l *lifetime) { l.install("worker") })},
	{"remove a worker", func(l *lifetime) bool { return len(l.named("worker")) > 2 }, edited(func(l *lifetime) { l.retire(l.pick("worker")) })},
	{"replace a control plane", nil, replacing("control-plane")},
	{"replace an etcd host", hasEtcdHosts, replacing("etcd")},
	{"lose a worker", nil, losing("worker")},
	{"lose a control plane", nil, losing("control-plane")},
	{"lose an etcd host", hasEtcdHosts, losing("etcd")},
	{"change a flag", nil, edited(func(l *lifetime) { l.verbosity++ })},
	{"change a sysctl", nil, edited(func(l *lifetime) { l.swappiness++ })},
	{"upgrade", func(l *lifetime) bool { return len(l.versions) > 1 }, edited(func(l *lifetime) { l.versions = l.versions[1:] })},
	{"switch encryption", nil, edited(func(l *lifetime) { l.encrypted = !l.encrypted })},
	{"switch the profile", nil, edited(func(l *lifetime) { l.hardened = !l.hardened })},
	{"switch snapshots", nil, edited(func(l *lifetime) { l.snapshots = !l.snapshots })},
	{"move the endpoint", nil, edited(func(l *lifetime) {
		l.endpoint = fmt.Sprintf("api%d.example.com", len(l.Names))
		l.Names[l.endpoint] = "10.0.0.100"
	})},
	{"move etcd", nil, edited((*lifetime).moveEtcd)},
	{"renew", nil, func(l *lifetime) {
		l.run(func() outcome { return l.saw(cluster.Renew(l.Context(), l.input(), "all")) })
	}},
	{"rotate the CAs", nil, func(l *lifetime) {
		l.run(func() outcome { return l.rotateCA(allKeys) })
		l.rotateCA(certs.RotateInput{Finish: true}).exits(0)
	}},
	{"reboot", nil, func(l *lifetime) {
		time.Sleep(time.Hour)
		began := cluster.RebootOptions{BootedBefore: time.Now()}
		l.run(func() outcome { return l.reboot(began) })
	}},
	{"repair", nil, func(l *lifetime) {
		l.damage(l.hosts[l.random.IntN(len(l.hosts))].name, lostFile("/etc/unit", nodeinfo.Write))
		l.diagnose().exits(1, "/etc/unit")
		l.run(l.repair)
	}},
	{"lose the quorum", nil, (*lifetime).loseQuorum},
	{"restore", (*lifetime).stacked, func(l *lifetime) {
		file := filepath.Join(l.TempDir(), "saved")
		l.saveSnapshot(file).exits(0)
		for _, name := range l.named("control-plane") {
			l.wipe(name)
		}
		l.recover(withPassphrase(file, passphrase)).exits(0)
		l.change()
	}},
}

func (l *lifetime) moveEtcd() {
	if !l.stacked() {
		l.retire(l.named("etcd")...)
		return
	}
	for range 3 {
		l.install("etcd")
	}
}

func (l *lifetime) members() []string {
	if l.stacked() {
		return l.named("control-plane")
	}
	return l.named("etcd")
}

func (l *lifetime) loseQuorum() {
	lost := slices.Delete(l.members(), 1, 2)
	for _, name := range lost {
		l.Machines[name].Off = true
	}
	l.in.Lost = lost
	l.recover(cluster.Snapshot{}).exits(0)
	for _, name := range lost {
		l.wipe(name)
	}
	l.change(lost...)
}

// completeMembers gives stacked members what real ones have from the file and from their join.
func (l *lifetime) completeMembers() {
	for _, name := range l.members() {
		if m := l.Machines[name]; l.stacked() {
			m.Disk["/etc/kubernetes/pki/etcd/ca.crt"], m.Disk[plan.EtcdCAKey] = "CA", "key"
			m.EtcdTuning = map[string]string{"quota-backend-bytes": lifeQuota}
		}
	}
}

// isWell checks what must hold after every operation.
func (l *lifetime) isWell() {
	l.Helper()
	l.completeMembers()
	l.plan().exits(0, "Nothing to do.")
	l.diagnose().exits(0)
	sorted := func(names []string) string { return strings.Join(slices.Sorted(slices.Values(names)), " ") }
	equal(l, "members", sorted(l.members()), keys(l.Members))
	equal(l, "nodes", sorted(append(l.named("control-plane"), l.named("worker")...)), keys(l.Nodes))
	equal(l, "tokens", "", keys(l.Tokens))
	l.allRun(l.versions[0])
	l.noCordon()
	for _, name := range l.members() {
		equal(l, "the quota of "+name, lifeQuota, l.Machines[name].EtcdTuning["quota-backend-bytes"])
	}
	for _, h := range l.hosts {
		m := l.Machines[h.name]
		equal(l, "the renewal timer of "+h.name, []string{"--metrics-dir=/var/lib/metrics"}, m.Renewal)
		equal(l, "whether "+h.name+" saves snapshots", l.snapshots && h.role != "worker", m.Snapshots != nil)
		equal(l, "whether "+h.name+" can renew its certificates for etcd", h.role != "worker", m.Disk[plan.EtcdCAKey] != "")
	}
}

// next prefers an operation that has not followed the previous one in any life.
func (l *lifetime) next(previous string, seen map[[2]string]bool) lifeOperation {
	choices := slices.DeleteFunc(slices.Clone(lifeOperations), func(o lifeOperation) bool { return o.possible != nil && !o.possible(l) })
	l.random.Shuffle(len(choices), func(i, j int) { choices[i], choices[j] = choices[j], choices[i] })
	chosen := choices[max(0, slices.IndexFunc(choices, func(o lifeOperation) bool { return !seen[[2]string{previous, o.name}] }))]
	seen[[2]string{previous, chosen.name}] = true
	return chosen
}

func TestWholeLives(t *testing.T) {
	lives, seen := uint64(24), map[[2]string]bool{}
	if testing.Short() {
		lives = 3
	}
	for seed := range lives {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				l := &lifetime{site: s, random: rand.New(rand.NewPCG(seed, 1)), endpoint: "10.0.0.100"}
				l.versions, l.in.NoSnapshot = []string{"v1.35.4", "v1.36.5", "v1.37.0", "v1.37.1"}, true
				for _, role := range []string{"control-plane", "control-plane", "control-plane", "worker", "worker"} {
					l.install(role)
				}
				l.change()
				l.isWell()
				var operation lifeOperation
				for range 20 {
					operation = l.next(operation.name, seen)
					t.Log(operation.name)
					operation.do(l)
					l.isWell()
				}
			})
		})
	}
	t.Logf("%d ordered pairs of %d operations", len(seen), len(lifeOperations))
}
