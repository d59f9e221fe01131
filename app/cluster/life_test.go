package cluster_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/testing/lifetest"
)

var simulatedSite = lifetest.Site{
	Address: func(host string) string {
		role, number, _ := strings.Cut(host, "-")
		return fmt.Sprintf("10.0.0.%d%s", 1+slices.Index([]string{"cp", "worker", "etcd", "lb"}, role), number)
	},
	VirtualIP:  "10.0.0.100",
	Recipient:  recipient,
	Kubernetes: [2]string{"v1.36.5", "v1.37.1"},
	Containerd: [2]string{"v2.3.9", "v2.3.8"},
}

// lifetime is a simulated cluster in one step of its life.
type lifetime struct {
	*site
	lifetest.Step
}

// writeFile gives each life a store on its workers, which need a file and a drain check for it.
func (l *lifetime) writeFile() {
	l.file = simulatedSite.File(l.Cluster)
	l.set("Hosts", "roles: {worker: {labels: {pool: storage}}}\nfiles: [{from: store.key, to: /etc/store.key, selector: pool=storage}]\n"+storeCheck)
}

// run kills the command if the step says so, and then repeats it.
func (l *lifetime) run(command func() outcome) {
	l.Helper()
	if l.KillAt > 0 {
		killed := l.interruptAt(l.KillAt, l.powerOffOperator)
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

// besideBadWorker first runs an upgrade or a reboot while a worker is not Ready, which the next run must catch up.
func (l *lifetime) besideBadWorker(command func() outcome) {
	workers := l.Cluster.Named(lifetest.Worker)
	rolls := l.Action == lifetest.Reboot || l.Config != nil && l.Config.Version != simulatedSite.Kubernetes[l.Cluster.Upgrades]
	if !rolls || l.KillAt > 0 || len(workers) < 2 {
		return
	}
	bad := l.Machines[workers[0]]
	bad.Broken = true
	command().exits(1, workers[0]+" is left alone", "Everything else is done.")
	l.neverRan(workers[0] + ": ")
	bad.Broken = false
}

func (l *lifetime) loseVictims() {
	for _, name := range l.Victims {
		l.Machines[name].Off = true
	}
	l.in.Lost = l.Victims
}

func (l *lifetime) reinstallVictims() {
	for _, name := range l.Victims {
		l.wipe(name)
	}
	l.in.Lost = nil
}

func (l *lifetime) giveAddresses() {
	for _, h := range l.Cluster.Hosts {
		m, address := l.Machines[h.Name], simulatedSite.AddressOf(h)
		if m != nil && m.Addresses[0] != address {
			l.Renumber(h.Name, address)
		}
	}
}

func (l *lifetime) do() {
	l.writeFile()
	l.Names[lifetest.EndpointName(l.Cluster.Endpoint)] = simulatedSite.VirtualIP
	namesOlderRuntime := l.Cluster.Software%2 == 1 // a host that was removed earlier returns with the newer one
	l.in.AllowDowngrade = l.Operation == lifetest.ChangeSoftware || namesOlderRuntime
	l.giveAddresses()
	switch l.Action {
	case lifetest.Import:
		l.file = l.importsWhole().Config
		l.apply().exits(0, "Nothing to do.")
	case lifetest.Apply:
		l.loseVictims()
		l.besideBadWorker(l.apply)
		l.run(l.apply)
		l.reinstallVictims()
	case lifetest.Renew:
		l.run(func() outcome { return l.saw(cluster.Renew(l.Context(), l.input(), "all")) })
	case lifetest.RotateCAs:
		l.run(func() outcome { return l.rotateCA(allKeys) })
		l.rotateCA(certs.RotateInput{Finish: true}).exits(0)
	case lifetest.Reboot:
		time.Sleep(time.Hour)
		began := cluster.RebootOptions{BootedBefore: time.Now()}
		l.besideBadWorker(func() outcome { return l.reboot(began) })
		l.run(func() outcome { return l.reboot(began) })
	case lifetest.Repair:
		l.damage(l.Victims[0], lostFile("/etc/unit", nodeinfo.Write))
		l.diagnose().exits(1, "/etc/unit")
		l.run(l.repair)
	case lifetest.Recover:
		l.loseVictims()
		l.run(func() outcome { return l.recover(cluster.Snapshot{}) })
		l.reinstallVictims()
		l.run(l.apply)
	case lifetest.Restore:
		file := filepath.Join(l.TempDir(), "saved")
		l.saveSnapshot(file).exits(0)
		l.reinstallVictims()
		l.run(func() outcome { return l.recover(withPassphrase(file, passphrase)) })
	}
	l.Cluster = l.Cluster.Tidied()
	l.writeFile()
}

// completeMembers gives stacked members the CA that real ones have from their join.
func (l *lifetime) completeMembers() {
	if !l.Cluster.Stacked() {
		return
	}
	for _, name := range l.Cluster.Named(lifetest.ControlPlane) {
		m := l.Machines[name]
		m.Disk["/etc/kubernetes/pki/etcd/ca.crt"], m.Disk[view.EtcdCAKey] = "CA", "key"
	}
}

// isWell checks what must hold after every operation.
func (l *lifetime) isWell() {
	l.Helper()
	c := l.Cluster
	l.completeMembers()
	l.plan().exits(0, "Nothing to do.")
	l.importsWhole()
	l.diagnose().exits(0)
	sorted := func(roles ...lifetest.Role) string {
		return strings.Join(slices.Sorted(slices.Values(c.Named(roles...))), " ")
	}
	equal(l, "members", sorted(c.MemberRole()), keys(l.Members))
	equal(l, "nodes", sorted(lifetest.ControlPlane, lifetest.Worker), keys(l.Nodes))
	equal(l, "tokens", "", keys(l.Tokens))
	l.allRun(simulatedSite.Kubernetes[c.Upgrades])
	l.noCordon()
	for _, name := range c.Named(c.MemberRole()) {
		equal(l, "the quota of "+name, lifetest.Quota, l.Machines[name].EtcdTuning["quota-backend-bytes"])
	}
	for _, name := range c.Named(lifetest.ControlPlane, lifetest.Worker, lifetest.Etcd) {
		m, isWorker := l.Machines[name], slices.Contains(c.Named(lifetest.Worker), name)
		equal(l, "the renewal timer of "+name, []string{"--metrics-dir=" + lifetest.MetricsDir}, m.Renewal)
		equal(l, "whether "+name+" has the store's key", isWorker, m.Disk["/etc/store.key"] != "")
		equal(l, "whether "+name+" saves snapshots", !isWorker, m.Snapshots != nil)
		equal(l, "whether those of "+name+" are keyless", !c.Snapshots && !isWorker, slices.Contains(m.Snapshots, "--keyless"))
		equal(l, "whether "+name+" can renew its certificates for etcd", !isWorker, m.Disk[view.EtcdCAKey] != "")
	}
}

// walk calls also after the creation and each step.
func (s *site) walk(life lifetest.Life, also func(lifetest.Step)) {
	s.writeLocal("demo-1.0.0.tgz", string(packChart(s, "demo", "1.0.0")))
	s.writeLocal("store.key", "key")
	s.in.NoSnapshot = true
	st := s.watchStore(time.Minute)
	creation := lifetest.Step{Operation: "create", Cluster: life.Start}
	for _, step := range append([]lifetest.Step{creation}, life.Steps...) {
		s.Log(step.Operation, step.Victims)
		l := &lifetime{s, step}
		st.nodes = slices.Compact(slices.Sorted(slices.Values(append(st.nodes, step.Cluster.Named(lifetest.Worker)...))))
		l.do()
		if step.KillAt > 0 { // a removed node keeps no mark of the wait after it
			maps.DeleteFunc(st.healed, func(name string, _ time.Time) bool { return s.Nodes[name] == nil })
		}
		st.isWhole()
		l.isWell()
		also(l.Step)
	}
}

// TestSimulatedHostsAnswerLikeRealOnes reads the answers that the lab's TestShortLife holds real hosts to.
func TestSimulatedHostsAnswerLikeRealOnes(t *testing.T) {
	want, err := os.ReadFile("../../e2e/testdata/life-answers.txt")
	noError(t, err)
	simulate(t, "stacked", func(s *site) {
		transcript := lifetest.Transcript{Site: simulatedSite, Ask: s.Ask}
		s.walk(lifetest.Short(), func(step lifetest.Step) { noError(s, transcript.Note(step.Operation, step.Cluster)) })
		equal(s, "the answers", strings.Split(string(want), "\n"), strings.Split(transcript.String(), "\n"))
	})
}

// TestWholeLives walks the lives of the lab's TestLife, and more. Every cluster is created by this hactl.
func TestWholeLives(t *testing.T) {
	record, err := lifetest.ReadRecord("../../e2e/lives.txt")
	noError(t, err)
	lives, seen := uint64(24), lifetest.NewCoverage()
	if testing.Short() {
		lives = 6
	}
	for seed := uint64(1); seed <= lives; seed++ {
		life := lifetest.Draw(seed, record)
		seen.Add(life.Operations())
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			simulate(t, "stacked", func(s *site) { s.walk(life, func(lifetest.Step) {}) })
		})
	}
	t.Logf("%d ordered pairs of %d operations", len(seen.Pairs), len(seen.Operations))
}
