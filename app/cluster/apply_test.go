package cluster_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/testing/goldentest"
)

func keys[T any](m map[string]T) string { return strings.Join(slices.Sorted(maps.Keys(m)), " ") }

func TestExamplesRunAsPlanned(t *testing.T) {
	for _, example := range []string{"stacked", "external-etcd", "single"} {
		simulate(t, example, func(s *site) {
			plan, err := cluster.Plan(s.Context(), s.input())
			goldentest.Check(t, example+".golden", []byte(s.saw(plan, err).exits(0).text))
			for name, m := range s.Machines {
				equal(s, "files that plan left on "+name, "", keys(filesOf(m)))
			}
			var harmless []string
			s.Before = func(m *clustertest.Machine, line string) error {
				if strings.HasPrefix(line, "hactl config images") || strings.HasPrefix(line, "hactl node prepare") && strings.HasSuffix(line, "--dry-run") {
					harmless = append(harmless, m.Hostname+": "+line)
				}
				return nil
			}
			s.apply().exits(0, "Done.")
			for i, change := range s.Changes {
				if before, _, found := strings.Cut(change, "token delete "); found {
					s.Changes[i] = before + "token delete"
				}
			}
			equal(s, "commands", plannedCommands(plan), slices.Sorted(slices.Values(append(harmless, s.Changes...))))
			equal(s, "tokens", "", keys(s.Tokens))

			head, list, _ := strings.Cut(s.file, "\nhosts:\n")
			hosts := slices.Collect(strings.Lines(list))
			slices.Reverse(hosts)
			s.file = head + "\nhosts:\n" + strings.Join(hosts, "")
			equal(s, "second run", "Nothing to do.\n", s.apply().text)
			s.unchanged()

			s.saw(cluster.Reset(s.Context(), s.input())).exits(0)
			for name, m := range s.Machines {
				equal(s, name+" is in use", false, m.Role != nodeinfo.None || m.Etcd.HasData || m.LoadBalancer.Running)
				equal(s, name+" has keys", false, strings.Contains(keys(m.Disk), "/pki/"))
			}
		})
	}
}

func plannedCommands(r *cluster.Result) (list []string) {
	for _, stage := range r.Stages {
		for _, task := range stage.Tasks {
			for _, step := range task.Steps {
				if step.Command != nil {
					list = append(list, step.Host+": "+strings.Join(step.Command, " "))
				}
			}
		}
	}
	slices.Sort(list)
	return list
}

func TestDeclinedPlanChangesNothing(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		in := s.input()
		in.Confirm = func(context.Context, *cluster.Result) error { return errors.New("declined") }
		s.saw(cluster.Apply(s.Context(), in)).exits(1, "declined").unchanged()
		equal(s, "files", "", keys(filesOf(s.Machines["cp-1"])))
	})
}

func TestRefusals(t *testing.T) {
	for want, prepare := range map[string]func(*site){
		"worker-1: CA sha256:other":         func(s *site) { s.Machines["worker-1"].CACertHash = "sha256:other" },
		"cp-3: cluster ID other":            func(s *site) { s.Machines["cp-3"].Etcd.ClusterID = "other" },
		"same machine as cp-1":              func(s *site) { s.edit("name: cp-2,", "name: cp-2, ssh: 10.0.0.11,") },
		"its role is worker":                func(s *site) { s.edit("10.0.0.21", "10.0.0.21, role: control-plane") },
		"no address 10.0.0.29":              func(s *site) { s.edit("10.0.0.21", "10.0.0.29, ssh: 10.0.0.21") },
		"under the name old":                func(s *site) { s.Machines["worker-1"].NodeName = "old" },
		"does not list it":                  func(s *site) { delete(s.Nodes, "worker-1") },
		"reinstalled: hactl cluster repair": func(s *site) { s.wipe("cp-1") },
		"Cluster API": func(s *site) {
			s.Nodes["cp-1"].Annotations = map[string]string{"cluster.x-k8s.io/machine": "m"}
		},
		"too few control planes": func(s *site) {
			s.wipe("cp-1")
			s.Machines["cp-2"].Off, s.Machines["cp-3"].Off = true, true
			s.in.Lost = []string{"cp-1", "cp-2", "cp-3"}
		},
		"only if every host answers": func(s *site) {
			s.wipe("cp-1")
			s.wipe("cp-2")
			s.wipe("worker-1")
			s.Machines["cp-3"].Off = true
		},
		"recover --snapshot": func(s *site) {
			s.wipe("cp-1")
			s.wipe("cp-2")
			s.wipe("cp-3")
		},
	} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			prepare(s)
			s.apply().exits(5, want).unchanged()
		})
	}
}

func TestInterruptedInitContinuesOnItsHost(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.input()
		m := s.Machines["cp-3"]
		m.Role, m.Journal, m.Unfinished, m.CACertHash = nodeinfo.ControlPlane, "init", true, "sha256:begun"
		s.apply().exits(0).ran("cp-3: init --config", "cp-1: join")
	})
}

func TestReinstalledHostJoinsAgain(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.wipe("cp-1")
		s.in.Lost = []string{"cp-1"}
		s.apply().exits(0).ran("cp-2: node remove cp-1", "cp-1: join")
		s.apply().exits(0, "cp-1 is kept").unchanged()
	})
}

func TestSilentHosts(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["worker-1"].Off, s.Machines["cp-1"].Off = true, true
		s.add("worker-2", "worker")
		s.add("cp-4", "control-plane")
		s.markAbsent("worker-1")
		s.set("ClusterConfiguration", "apiServer: {certSANs: [api.example.com]}")
		s.apply().exits(1, "worker-1 does not answer", "the join of cp-4 has to wait", "configuration has to wait")
		equal(s, "nodes", "cp-1 cp-2 cp-3 worker-1 worker-2", keys(s.Nodes))

		s.markAbsent("cp-1")
		s.in.Lost = []string{"cp-1", "worker-1"}
		s.apply().exits(0).ran("cp-2: node remove cp-1", "cp-4: join", "cp-2: apply")
		s.neverRan("--force")
		equal(s, "nodes", "cp-2 cp-3 cp-4 worker-2", keys(s.Nodes))
	})
}

func TestDifferencesThatStayAreNamed(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.edit("- {name: worker-1, address: 10.0.0.21}\n", "")
		s.apply().exits(0, "does not list them: worker-1").unchanged()
	})
}

func TestReplacementJoinsFirst(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.add("cp-4", "control-plane")
		s.markAbsent("cp-1")
		tolerance := 1
		s.Before = func(*clustertest.Machine, string) error {
			tolerance = min(tolerance, s.MayFail())
			return nil
		}
		s.apply().exits(0).ran("cp-4: join", "cp-2: node drain cp-1", "cp-1: reset --yes", "cp-2: node remove cp-1")
		equal(s, "lowest tolerance", 1, tolerance)
		equal(s, "members", "cp-2 cp-3 cp-4", keys(s.Members))
	})
}

func TestFailedWorkerStopsRemovalsButNotJoins(t *testing.T) {
	for _, command := range []string{"node prepare", "join"} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			s.addWorkers(3)
			s.markAbsent("worker-1")
			s.failOn("worker-2", command, errors.New("the disk is full"))
			s.apply().exits(1, "worker-2: "+command+": the disk is full", "run the same hactl cluster command again")
			equal(s, "nodes", "cp-1 cp-2 cp-3 worker-1 worker-3", keys(s.Nodes))
			equal(s, "tokens", "", keys(s.Tokens))
		})
	}
}

func TestExternalHostsAreReplaced(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.wipe("etcd-1")
		s.apply().exits(5, "--lost etcd-1").unchanged()
		s.in.Lost = []string{"etcd-1"}
		s.apply().exits(0).ran("etcd-2: etcd remove etcd-1", "etcd-1: etcd join")
		s.in.Lost = nil
		for prefix, role := range map[string]string{"etcd": "etcd", "lb": "load-balancer", "cp": "control-plane"} {
			s.add(prefix+"-4", role)
			s.markAbsent(prefix + "-1")
		}
		s.apply().exits(0).ran("etcd-4: etcd join", "lb-4: lb install", "cp-4: join", "cp-1: reset",
			"cp-2: apply", "cp-4: node refresh", "etcd-2: etcd remove etcd-1", "lb-1: systemctl disable")
		equal(s, "members", "etcd-2 etcd-3 etcd-4", keys(s.Members))
		equal(s, "cp-1 has keys", false, strings.Contains(keys(s.Machines["cp-1"].Disk), "/pki/"))
		equal(s, "HAProxy has cp-1", false, strings.Contains(s.Machines["lb-2"].Disk["haproxy"], "cp-1"))
		s.edit("10.0.0.100", "10.0.0.101")
		s.apply().exits(5, "would stop serving").unchanged()
	})
}

func TestNewEtcdHostGetsVersionOfMembers(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.Machines["etcd-2"].EtcdVersion, s.Machines["etcd-3"].EtcdVersion = "3.6.5", "3.5.21"
		s.wipe("etcd-1")
		s.in.Lost = []string{"etcd-1"}
		s.apply().exits(0)
		equal(s, "version", "3.5.21", s.Machines["etcd-1"].EtcdVersion)
	})
}

func TestLimitContactsNoOtherWorker(t *testing.T) {
	calls := map[int]int{}
	for _, workers := range []int{2, 197} {
		simulate(t, "stacked", func(s *site) {
			s.addWorkers(workers)
			s.apply().exits(0)
			s.add("new", "worker")
			s.in.Limit, s.Calls = []string{"new"}, nil
			s.apply().exits(0)
			equal(s, "nodes", workers+4, len(s.Nodes))
			calls[workers] = len(s.Calls)
		})
	}
	equal(t, "commands with 200 hosts and with 5", calls[2], calls[197])
}

func TestSuccessWithoutEffectIsNotDone(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.set("Hosts", "files: [{from: "+s.writeLocal("a", "text")+", to: /etc/a}]")
		s.Before = func(m *clustertest.Machine, _ string) error {
			delete(m.Disk, "/etc/a")
			return nil
		}
		s.apply().exits(1, "still differs from the file", "prepare on cp-1")
	})
}
