package cluster_test

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/spec"
)

// splitCase is a cluster of which some members were restored by hand. Hosts are numbered from 1.
type splitCase struct {
	members        int
	restored, dead []int
	// majority is the side that the advice keeps, nil for none; sides is the number of choices.
	majority []int
	sides    int
}

var splitCases = map[string]splitCase{
	"FirstOfThree":    {members: 3, restored: []int{1}, majority: []int{2, 3}, sides: 2},
	"LastOfThree":     {members: 3, restored: []int{3}, majority: []int{1, 2}, sides: 2},
	"DeadThird":       {members: 3, restored: []int{1}, dead: []int{3}, sides: 2},
	"TwoRestored":     {members: 3, restored: []int{1, 2}, sides: 3},
	"FiveWithOneDead": {members: 5, restored: []int{2}, dead: []int{5}, majority: []int{1, 3, 4}, sides: 2},
	"TwoOfFive":       {members: 5, restored: []int{1, 2}, majority: []int{3, 4, 5}, sides: 3},
	"TwoLeftOfFive":   {members: 5, restored: []int{1}, dead: []int{4, 5}, sides: 2},
}

// memberPrefixes begin the names of the hosts of etcd in each example.
var memberPrefixes = map[string]string{"stacked": "cp-", "external-etcd": "etcd-"}

// split creates the cluster of a case, and returns the hosts of etcd that answer.
func (s *site) split(prefix string, c splitCase) (alive []string) {
	for i := 4; i <= c.members; i++ {
		s.add(fmt.Sprint(prefix, i), map[string]string{"cp-": "control-plane", "etcd-": "etcd"}[prefix])
	}
	s.apply().exits(0)
	s.Data = "original"
	for i := 1; i <= c.members; i++ {
		name := fmt.Sprint(prefix, i)
		if slices.Contains(c.restored, i) {
			s.RestoreByHand(name)
		}
		if s.Machines[name].Off = slices.Contains(c.dead, i); !s.Machines[name].Off {
			alive = append(alive, name)
		}
	}
	return alive
}

func (s *site) reverseHosts() {
	head, list, _ := strings.Cut(s.file, "\nhosts:\n")
	lines := slices.Collect(strings.Lines(list))
	slices.Reverse(lines)
	s.file = head + "\nhosts:\n" + strings.Join(lines, "")
}

var choiceLine = regexp.MustCompile(`(?m)^ *(?:fix +)?(.*): hactl cluster recover --lost (\S+)$`)

// choices returns the words and the lost hosts of each recovery that a command offers.
func (o outcome) choices() (list [][]string) {
	for _, m := range choiceLine.FindAllStringSubmatch(o.text, -1) {
		list = append(list, m[1:])
	}
	return list
}

// savedData returns the data in the snapshots that recoveries have stored on the hosts.
func (s *site) savedData() []string {
	found := map[string]bool{}
	for _, m := range s.Machines {
		for name, content := range m.Disk {
			if head, _, _ := strings.Cut(content, "\n"); strings.Contains(name, "/snapshots/before-recovery-") {
				found[strings.TrimPrefix(head, "holding ")] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// forbidLossOf fails the test if a host gives up its data before all of that data is saved.
func (s *site) forbidLossOf(data ...string) {
	had := map[string]string{}
	for name := range s.Machines {
		had[name] = s.DataOf(name)
	}
	s.After = func(change string) {
		for name, before := range had {
			if slices.Contains(data, before) && s.DataOf(name) != before && !isSubset(data, s.savedData()) {
				s.Errorf("after %q, %s has lost %q, and only %q is saved", change, name, before, s.savedData())
			}
		}
	}
}

func isSubset(part, whole []string) bool {
	return !slices.ContainsFunc(part, func(item string) bool { return !slices.Contains(whole, item) })
}

// allHave checks that some hosts are the members of one etcd with that data.
func (s *site) allHave(hosts []string, data string) {
	s.Helper()
	equal(s, "members", strings.Join(hosts, " "), keys(s.Members))
	equal(s, "members that may fail", (len(hosts)-1)/2, s.MayFail())
	for _, name := range hosts {
		equal(s, "the data of "+name, data, s.DataOf(name))
		equal(s, name+" is stopped", false, s.Machines[name].ResumePending)
	}
}

// choose names the hosts to give up, and returns the data that must then be left.
func (s *site) choose(alive []string, lost string) (kept string) {
	s.in.Lost = strings.Split(lost, ",")
	var givenUp []string
	for _, name := range alive {
		if slices.Contains(s.in.Lost, name) {
			givenUp = append(givenUp, s.DataOf(name))
		} else {
			kept = s.DataOf(name)
		}
	}
	s.forbidLossOf(givenUp...)
	return kept
}

func TestEachSideOfASplitCanBeKept(t *testing.T) {
	for example, prefix := range memberPrefixes {
		for name, c := range splitCases {
			t.Run(example+"/"+name, func(t *testing.T) {
				for choice := range c.sides {
					simulate(t, example, func(s *site) {
						alive := s.split(prefix, c)
						offered := s.offersInEachOrder(prefix, c)
						kept := s.choose(alive, offered[choice][1])
						s.recover(cluster.Snapshot{}).exits(0, "recover --snapshot before-recovery-")
						s.allHave(alive, kept)
						if choice == 0 && c.majority != nil {
							s.neverRan("hactl recover")
						}
					})
				}
			})
		}
	}
}

// offersInEachOrder checks that all commands offer the same choices, whatever the order of the file.
func (s *site) offersInEachOrder(prefix string, c splitCase) [][]string {
	verdict := "no side has most of the original members"
	if c.majority != nil {
		var names []string
		for _, i := range c.majority {
			names = append(names, fmt.Sprint(prefix, i))
		}
		verdict = "keep the data of the majority, " + strings.Join(names, ", ") + ":"
	}
	refused := s.recover(cluster.Snapshot{}).exits(5, "etcd has split", verdict)
	refused.unchanged()
	offered := refused.choices()
	equal(s, "choices in "+refused.text, c.sides, len(offered))
	s.reverseHosts()
	equal(s, "the choices of recover", offered, s.recover(cluster.Snapshot{}).choices())
	equal(s, "the choices of status", offered, s.saw(cluster.Status(s.Context(), s.input())).exits(1, verdict).choices())
	equal(s, "the choices of repair", offered, s.saw(cluster.Repair(s.Context(), s.input(), false)).exits(5, verdict).choices())
	s.unchanged()
	return offered
}

func TestPartOfASideIsNoChoice(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.split("cp-", splitCases["FirstOfThree"])
		for _, lost := range []string{"cp-2", "cp-1,cp-2", "cp-1,cp-2,cp-3"} {
			s.in.Lost = strings.Split(lost, ",")
			s.recover(cluster.Snapshot{}).exits(5, "etcd has split").unchanged()
		}
	})
}

func TestHostOfTheEndpointJoinsThroughAnother(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.edit("10.0.0.100:16443", "10.0.0.11:6443")
		s.edit("loadBalancer: {virtualIP: 10.0.0.100/24}\n", "")
		alive := s.split("cp-", splitCases["FirstOfThree"])
		s.choose(alive, "cp-1")
		s.Before = func(m *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl join") && strings.Contains(m.Disk[spec.DiscoveryFile], "10.0.0.11") {
				return errors.New("the endpoint does not answer")
			}
			return nil
		}
		s.recover(cluster.Snapshot{}).exits(0)
		s.allHave(alive, "original")
	})
}

// A member that someone has stopped is no sign that its side is to go.
func TestStoppedMajorityIsNotGivenUp(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.split("cp-", splitCases["FirstOfThree"])
		for _, name := range []string{"cp-2", "cp-3"} {
			s.Machines[name].ResumePending = true
			s.Machines[name].MemberDown = true
		}
		s.recover(cluster.Snapshot{}).exits(5, "keep the data of the majority, cp-2, cp-3").unchanged()
	})
}

func TestFailedCheckOrSaveChangesNoMember(t *testing.T) {
	for host, command := range map[string]string{"cp-1": "recover --dry-run", "cp-2": "etcd snapshot save"} {
		simulate(t, "stacked", func(s *site) {
			s.split("cp-", splitCases["FirstOfThree"])
			s.in.Lost = []string{"cp-2", "cp-3"}
			s.failOn(host, command, errors.New("no space left"))
			s.recover(cluster.Snapshot{}).exits(1, "no space left")
			for _, harm := range []string{"node stop", "reset", "recover --yes"} {
				s.neverRan(harm)
			}
		})
	}
}

// eachInterruption interrupts a recovery before each of its changes. Prepare returns its input, and the check of its end.
func eachInterruption(t *testing.T, example string, prepare func(*site) (cluster.Snapshot, func())) {
	stride := 1
	if testing.Short() {
		stride = 4
	}
	for point, reached := 1, true; reached; point += stride {
		simulate(t, example, func(s *site) {
			from, check := prepare(s)

			s.Before = func(*clustertest.Machine, string) error {
				if len(s.Changes) >= point && !s.operator.Offline {
					s.powerOffOperator()
				}
				return nil
			}
			first := s.recover(from)
			s.Before = nil
			if reached = first.code != 0; reached {
				time.Sleep(time.Minute)
				s.Logf("interrupted after:\n%s", strings.Join(s.Changes, "\n"))
				s.recover(from).exits(0)
			}
			check()
		})
	}
}

func TestInterruptedChoiceFinishes(t *testing.T) {
	for example, prefix := range memberPrefixes {
		for _, lost := range []string{"#1", "#2,#3"} {
			t.Run(example+"/"+lost, func(t *testing.T) {
				eachInterruption(t, example, func(s *site) (cluster.Snapshot, func()) {
					alive := s.split(prefix, splitCases["FirstOfThree"])
					kept := s.choose(alive, strings.ReplaceAll(lost, "#", prefix))
					return cluster.Snapshot{}, func() { s.allHave(alive, kept) }
				})
			})
		}
	}
}

// monday creates a cluster, and returns an earlier snapshot of it and the hosts of its etcd.
func (s *site) monday() (cluster.Snapshot, []string) {
	s.apply().exits(0)
	s.Data = "friday"
	return withPassphrase(s.writeLocal("monday", clustertest.ArchiveWith(passphrase+"\n", "monday")), passphrase),
		strings.Fields(keys(s.Members))
}

func TestGoBackAndUndo(t *testing.T) {
	for _, example := range []string{"stacked", "external-etcd", "single"} {
		simulate(t, example, func(s *site) {
			if example != "single" {
				s.set("Hosts", "snapshots: {recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]}")
			}
			from, members := s.monday()
			s.recover(from).exits(5, "--allow-data-loss").unchanged()
			s.in.AllowDataLoss = true
			s.recover(withPassphrase(from.File, "another passphrase")).exits(5, "does not open").neverRan("hactl ")
			s.forbidLossOf("friday")
			done := s.recover(from).exits(0, "with the same passphrase")
			s.allHave(members, "monday")
			s.neverRan("worker-1: hactl reset")
			if example != "single" {
				s.ran("worker-1: systemctl restart kubelet")
			}
			s.apply().exits(0, "Nothing to do")

			name := regexp.MustCompile(`recover --snapshot (\S+)`).FindStringSubmatch(done.text)[1]
			s.recover(withPassphrase(cluster.Latest, passphrase)).exits(2)
			s.recover(withPassphrase(name, passphrase)).exits(0)
			s.allHave(members, "friday")
		})
	}
}

func TestInterruptedGoingBackFinishes(t *testing.T) {
	for _, example := range []string{"stacked", "external-etcd", "single"} {
		t.Run(example, func(t *testing.T) {
			eachInterruption(t, example, func(s *site) (cluster.Snapshot, func()) {
				from, members := s.monday()
				s.in.AllowDataLoss = true
				s.forbidLossOf("friday")
				return from, func() { s.allHave(members, "monday") }
			})
		})
	}
}

func TestSnapshotReplacesAllSidesOfASplit(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from, members := s.monday()
		s.RestoreByHand("cp-2")
		s.recover(from).exits(5, "etcd has split", "--allow-data-loss").unchanged()
		s.in.AllowDataLoss = true
		s.forbidLossOf("friday", "restored on cp-2")
		s.recover(from).exits(0)
		s.allHave(members, "monday")
	})
}

func TestGoingBackIsRefused(t *testing.T) {
	head := func(version string) string {
		return fmt.Sprintf(`{"format":1,"time":%q,"kubernetesVersion":%q}`+"\n", time.Now().Add(-72*time.Hour).Format(time.RFC3339), version)
	}
	for name, c := range map[string]struct {
		before func(*site)
		says   string
	}{
		"WithoutTheFlag": {func(s *site) {
			s.writeLocal("monday", head("v1.37.1"))
			s.in.AllowDataLoss = false
		}, "the snapshot is 3d old"},
		"BeforeAnUpgrade":    {func(s *site) { s.writeLocal("monday", head("v1.36.0")) }, "kubelets of v1.37.1"},
		"SilentControlPlane": {func(s *site) { s.Machines["cp-3"].Off = true }, "--lost cp-3"},
		"UnlistedControlPlane": {func(s *site) {
			s.edit("- {name: cp-3, address: 10.0.0.13, role: control-plane}\n", "")
		}, "the file does not list cp-3"},
		"BeforeARotation": {func(s *site) {
			earlier := "sha256:" + clustertest.Sum("an earlier CA")
			s.Machines["cp-1"].RotatedCACertHashes = []string{earlier}
			s.writeLocal("monday", clustertest.ArchiveOf(passphrase+"\n", earlier))
		}, "check the snapshot"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				from, _ := s.monday()
				s.in.AllowDataLoss = true
				c.before(s)
				s.recover(from).exits(5, c.says).neverRan("hactl ")
			})
		})
	}
}
