package cluster_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const storeCheck = "drainChecks: [{name: store, selector: pool=storage, timeout: 10m, check: store-status --token hunter2}]"

// store is replicated over some nodes. A copy is stale from the cordon of its node until healTime after its return.
type store struct {
	*site
	nodes    []string
	healTime time.Duration
	// healed is when each stale copy is whole again, zero while its node is out.
	healed map[string]time.Time
	// early are the nodes that went out while another copy was stale, and asked those that checks ran for.
	early, asked []string
	broken       bool
}

func (s *site) watchStore(healTime time.Duration, nodes ...string) *store {
	st := &store{site: s, nodes: nodes, healTime: healTime, healed: map[string]time.Time{}}
	s.After = func(string) { st.look() }
	s.DrainCheck = func(_, node string) (string, int) {
		st.asked = append(st.asked, node)
		if st.look(); st.broken || len(st.healed) > 0 {
			return "\x1b[2Jstale: " + keys(st.healed), 1
		}
		return "", 0
	}
	return st
}

func (st *store) look() {
	maps.DeleteFunc(st.healed, func(_ string, at time.Time) bool { return !at.IsZero() && !at.After(time.Now()) })
	for _, name := range st.nodes {
		at, stale := st.healed[name]
		out := st.Nodes[name] != nil && st.Nodes[name].Drained
		switch wasOut := stale && at.IsZero(); {
		case out && !wasOut:
			if delete(st.healed, name); len(st.healed) > 0 {
				st.early = append(st.early, name)
			}
			st.healed[name] = time.Time{}
		case !out && wasOut:
			st.healed[name] = time.Now().Add(st.healTime)
		}
	}
}

// isWhole requires that no node has gone out too early, and that the run has waited for the last one.
func (st *store) isWhole() {
	st.Helper()
	st.look()
	equal(st, "nodes that went out too early", nil, st.early)
	equal(st, "stale copies", "", keys(st.healed))
	st.noCordon()
}

// withStore runs a test on five workers, of which three have a store and all may be down at once.
func withStore(t *testing.T, test func(*store)) {
	simulate(t, "single", func(s *site) {
		s.in.AllowOutage, s.in.SkipCheck = true, true
		s.add("worker-1", "worker")
		s.addWorkers(5)
		nodes := []string{"worker-2", "worker-3", "worker-5"}
		for _, name := range nodes {
			s.edit("name: "+name+",", "name: "+name+", labels: {pool: storage},")
		}
		s.set("Hosts", "maxUnavailable: 5\n"+storeCheck)
		s.createAt("v1.36.5")
		s.edit("v1.37.1", "v1.36.5")
		time.Sleep(time.Hour)
		test(s.watchStore(2*time.Minute, nodes...))
	})
}

// drainingJobs prepare each kind of run that drains, and return its command.
var drainingJobs = map[string]func(*site) func() outcome{
	"Reboot": func(s *site) func() outcome {
		same := cluster.RebootOptions{BootedBefore: time.Now()}
		return func() outcome {
			defer func() { same.Continued = true }()
			return s.reboot(same)
		}
	},
	"Upgrade": func(s *site) func() outcome {
		s.edit("v1.36.5", "v1.37.1")
		return s.apply
	},
	"Runtime": func(s *site) func() outcome {
		s.set("Hosts", "software: {containerd: v2.5.0}")
		return s.apply
	},
	"Removal": func(s *site) func() outcome {
		for _, name := range []string{"worker-2", "worker-3", "worker-4"} {
			s.markAbsent(name)
		}
		return s.apply
	},
}

func TestEveryDrainAwaitsTheChecks(t *testing.T) {
	for name, job := range drainingJobs {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(st *store) {
				run := job(st.site)
				st.showPlan()
				st.diagnose()
				equal(t, "checks of plan and status", nil, st.asked)
				st.in.AllowDisruption = name == "Upgrade" // which gives up availability, not data
				run().exits(0)
				st.isWhole()
				equal(t, "the first nodes that were checked", []string{"worker-2", "worker-3"}, slices.Compact(st.asked)[:2])
				st.showPlan().exits(0, "Nothing to do.")
			})
			withStore(t, func(st *store) {
				st.edit(storeCheck, "")
				job(st.site)().exits(0)
				if len(st.early) == 0 {
					t.Error("without the check, no node goes out too early either")
				}
			})
		})
	}
}

func TestChecksHoldAfterInterruptions(t *testing.T) {
	for name, job := range drainingJobs {
		t.Run(name, func(t *testing.T) {
			stride := 5
			if testing.Short() {
				stride = 29
			}
			for point, more := 3, true; more; point += stride {
				withStore(t, func(st *store) {
					run := job(st.site)
					happened := st.interruptAt(point, st.powerOffOperator)
					run()
					more = happened()
					time.Sleep(40 * time.Second)
					o := run()
					for node, n := range st.Nodes { // an update that has lacked only this step leaves it to the user
						if name == "Runtime" && n.Drained {
							o.exits(o.code, "hactl cluster ssh "+node+" -- hactl node resume")
							n.Drained = false
							o = run()
						}
					}
					o.exits(0)
					if len(st.Changes) == 0 { // a removed node keeps no mark of the wait after it
						maps.DeleteFunc(st.healed, func(name string, _ time.Time) bool { return st.Nodes[name] == nil })
					}
					st.isWhole()
				})
			}
		})
	}
}

func TestACheckTimesOut(t *testing.T) {
	for name, job := range drainingJobs {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(st *store) {
				st.healTime = 15 * time.Minute
				st.edit("timeout: 10m", "timeout: 1m")
				o := job(st.site)().exits(faults.CodeTimeout, "store has not passed steadily within 1m0s", "exit code 1", "stale: worker-2")
				if strings.Contains(o.text, "hunter2") {
					t.Error("the command is shown:", o.text)
				}
				st.noCordon()
				equal(t, "nodes that went out too early", nil, st.early)
			})
		})
	}
}

func TestTheLastWaitIsNotForgotten(t *testing.T) {
	withStore(t, func(st *store) {
		st.Machines["worker-5"].RebootRequired, st.healTime = true, 25*time.Minute
		needed := cluster.RebootOptions{BootedBefore: time.Now(), IfNeeded: true}
		st.reboot(needed).exits(faults.CodeTimeout, "stale: worker-5")
		st.showPlan().exits(0, "await the drain checks store")
		st.reboot(needed).exits(faults.CodeTimeout, "stale: worker-5")
		st.apply().exits(0)
		st.isWhole()
		st.reboot(needed).exits(0, "Nothing to do.")
	})
}

func TestChecksPassSteadilyAndTogether(t *testing.T) {
	withStore(t, func(st *store) {
		st.edit("}]\n", "}, {name: quick, timeout: 30s, check: quick}]\n")
		st.Machines["worker-2"].RebootRequired = true
		// The rounds in which each check passes: store flaps for a while, and quick fails once, long after its timeout.
		answers := map[bool]string{false: "+-++-++-++-++-+++", true: "++++++++++++++-++"}
		rounds := map[bool]int{}
		var shown []string
		st.DrainCheck = func(script, _ string) (string, int) {
			quick := script == "quick"
			if st.Machines["worker-2"].Boots > 0 {
				return "", 0
			}
			if rounds[quick]++; rounds[quick] <= len(answers[quick]) && answers[quick][rounds[quick]-1] == '-' {
				return "first\n7 files to heal", 1
			}
			return "", 0
		}
		in, began := st.input(), time.Now()
		in.Access.Notify = func(e cluster.Event) { shown = append(shown, e.Reason) }
		st.saw(cluster.Reboot(st.Context(), in, cluster.RebootOptions{BootedBefore: began, IfNeeded: true})).exits(0)
		equal(t, "rounds before the drain", 18, rounds[false])
		want := fmt.Sprintf("worker-2 waits for store since %s: 7 files to heal", began.Add(5*time.Second).Format(time.TimeOnly))
		if !slices.Contains(shown, want) {
			t.Errorf("%q is not in %q", want, slices.Compact(shown))
		}
	})
}

func TestNoCheckBlocksARescue(t *testing.T) {
	for name, rescue := range map[string]func(*store){
		"Drained": func(st *store) {
			st.broken, st.Nodes["worker-5"].Drained = false, true
			st.rebootAll().exits(0).ran("worker-5: node reboot", "worker-2: node reboot")
			st.isWhole()
		},
		"HalfUpdated": func(st *store) {
			st.set("Hosts", "software: {containerd: v2.4.2}")
			st.Machines["worker-2"].Disk[nodeinfo.UpdateFile] = "{}"
			st.apply().exits(faults.CodeTimeout).ran("worker-2: node update --rollback")
		},
		"Lost": func(st *store) {
			st.Machines["worker-3"].Disk[plan.ChecksDueFile] = "left by an earlier run"
			st.Machines["worker-2"].Off, st.in.Lost = true, []string{"worker-2"}
			st.markAbsent("worker-2")
			st.apply().exits(0, "store is not awaited")
			equal(st, "checks", nil, st.asked)
		},
		"Repair": func(st *store) {
			st.Machines["worker-3"].Disk[plan.ChecksDueFile] = "left by an earlier run"
			st.damage("worker-2", lostFile("/etc/unit", nodeinfo.Write))
			st.repair().exits(0)
			equal(st, "checks", nil, st.asked)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(st *store) {
				st.broken = true
				rescue(st)
			})
		})
	}
}

func TestACheckWithoutAnAnswerHasNotPassed(t *testing.T) {
	withStore(t, func(st *store) {
		st.edit("timeout: 10m", "timeout: 20s")
		st.Machines["cp-1"].Hinder = func(exchange string) error {
			if strings.Contains(exchange, "HACTL_NODE") {
				return errors.New("no session")
			}
			return nil
		}
		st.rebootAll().exits(faults.CodeTimeout, "no session").neverRan("worker-2: hactl node reboot")
	})
}

func TestASingleNodeIsNotChecked(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.in.AllowOutage = true
		s.set("Hosts", "drainChecks: [{name: store, check: store-status}]")
		st := s.watchStore(time.Hour)
		s.apply().exits(0)
		time.Sleep(time.Hour)
		s.rebootAll().exits(0)
		equal(t, "checks", nil, st.asked)
	})
}

func TestSelectedFilesAndTheirImport(t *testing.T) {
	withStore(t, func(st *store) {
		st.writeLocal("key", "for the disks")
		st.set("Hosts", "files: [{from: key, to: /etc/key, selector: pool=storage}]")
		st.Nodes["worker-1"].Labels["pool"] = "storage" // as its kubelet could
		st.apply().exits(0)
		for name, m := range st.Machines {
			equal(t, "whether "+name+" has the file", slices.Contains(st.nodes, name), m.Disk["/etc/key"] != "")
		}
		r := st.importsWhole()
		said := slices.ContainsFunc(r.Warnings, func(w string) bool { return strings.Contains(w, "drainChecks") && strings.HasSuffix(w, ": store") })
		if !said || !strings.Contains(r.Config, "selector: pool=storage") || strings.Contains(r.Config+st.Machines["cp-1"].Disk[spec.RecordFile], "hunter2") {
			t.Errorf("%q\n%s", r.Warnings, r.Config)
		}
		text, err := cluster.ExportCloudInit(st.Context(), st.input(), cluster.CloudInitInput{URL: "https://example.com/hactl", Arch: "amd64", TTL: time.Hour})
		if err != nil || strings.Contains(text, "/etc/key") {
			t.Errorf("any new worker gets the file: %v\n%s", err, text)
		}
	})
}
