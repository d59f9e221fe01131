package cluster_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/health/check"
)

func encodeJSON(t testing.TB, r *cluster.Result) string {
	data, err := json.Marshal(r)
	noError(t, err)
	return string(data)
}

// allSettings gives the stacked example three charts, and each kind of setting.
func (s *site) allSettings() {
	s.writeLocal("login", "robot:"+chartPassword)
	s.set("Hosts", `software: {containerd: v2.4.3, runc: v1.5.2, cniPlugins: v1.9.1, flannel: v0.28.11}
sysctls: {vm.swappiness: 1}
modules: [nfs]
packages: [chrony]
runPodsOnControlPlanes: true
roles: {worker: {labels: {tier: gold}, taints: [{key: spot, effect: PreferNoSchedule}]}}
registries: [{name: images.example.com, loginFile: login}]
proxy: {url: "http://proxy.example.com", loginFile: login}
snapshots: {recipients: [`+recipient+`]}`)
	for _, name := range []string{"a", "b", "c"} {
		s.addChart(name, "")
	}
}

func TestNewHostsInheritTheSettings(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.allSettings()
		s.apply().exits(0)
		s.add("cp-4", "control-plane")
		s.add("worker-2", "worker")
		s.markAbsent("cp-1")
		r, err := cluster.Plan(s.Context(), s.input())
		shown := s.saw(r, err).text + encodeJSON(s, r)
		s.apply().exits(0).ran("cp-4: node configure", "cp-4: node prepare", "cp-4: node configure", "cp-4: join", "cp-1: reset", "cp-4: etcd snapshot schedule enable")
		equal(s, "a login is shown", false, strings.Contains(shown+fmt.Sprint(s.Calls), chartPassword))
		equal(s, "labels", map[string]string{"tier": "gold"}, s.Nodes["worker-2"].Labels)
		equal(s, "taints of a control plane", 0, len(s.Nodes["cp-4"].Taints))
		equal(s, "containerd", "v2.4.3", s.Machines["worker-2"].Software[nodeinfo.Containerd].Version)
		proxy := s.Machines["worker-1"].Settings.Proxy
		for _, exception := range []string{"10.0.0.100", "10.244.0.0/16", "10.96.0.0/12", ".svc", "10.0.0.21", s.Machines["cp-4"].Addresses[0]} {
			equal(s, "an exception for "+exception, true, slices.Contains(slices.Concat(proxy.NoProxy, proxy.Peers), exception))
		}
		s.apply().exits(0).unchanged()
		s.file = regexp.MustCompile(`- .*name: cp-1,.*\n`).ReplaceAllString(s.file, "")
		s.apply().exits(0).unchanged()
	})
}

// TestClusterWithoutRecords has what a release has made of a file with all that it knew.
func TestClusterWithoutRecords(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		const registration = ` nodeRegistration: {taints: [{key: starting, effect: NoSchedule}], kubeletExtraArgs: [{name: node-labels, value: a=b}]},`
		s.set("Hosts", `software: {registryMirror: "https://images.example.com"}`)
		s.edit("name: cp-2,", "name: cp-2,"+registration)
		s.edit("name: worker-1,", "name: worker-1,"+registration)
		s.apply().exits(0)
		s.LabelRecord = ""
		for name, m := range s.Machines {
			delete(m.Disk, nodeinfo.SettingsFile)
			s.Nodes[name].Taints, s.Nodes[name].Labels = nil, map[string]string{}
		}
		s.apply().exits(0, "Nothing to do.", "cp-2 lacks the taint starting:NoSchedule").unchanged()
		s.set("Hosts", "roles: {worker: {labels: {c: d}}}")
		s.apply().exits(0).neverRan("taint")
		equal(s, "labels", map[string]string{"c": "d"}, s.Nodes["worker-1"].Labels)
	})
}

func TestOnlyOwnMarksAreRemoved(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		const marks = "labels: {a: b, c: d, e: f}, taints: [{key: g, effect: NoSchedule}],"
		s.edit("name: worker-1,", "name: worker-1, "+marks)
		s.apply().exits(0)
		n, foreign := s.Nodes["worker-1"], corev1.Taint{Key: "foreign", Effect: corev1.TaintEffectNoSchedule}
		n.Labels, n.Taints = map[string]string{"foreign": "x", "c": "wrong"}, []corev1.Taint{foreign}
		s.apply().exits(0)
		equal(s, "labels", map[string]string{"foreign": "x", "a": "b", "c": "d", "e": "f"}, n.Labels)
		equal(s, "taints", 2, len(n.Taints))

		n.Labels["e"] = "taken-over"
		s.edit(marks, "")
		s.apply().exits(0)
		equal(s, "labels", map[string]string{"foreign": "x", "e": "taken-over"}, n.Labels)
		equal(s, "taints", []corev1.Taint{foreign}, n.Taints)
	})
}

func TestHarmfulSettingReachesOneHost(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(3)
		s.apply().exits(0)
		s.set("Hosts", "sysctls: {vm.missing: 1}")
		s.apply().exits(faults.CodePreflight, "worker-3", "vm.missing").unchanged()
		s.edit("vm.missing", "vm.swappiness")
		s.After = func(change string) {
			if strings.HasPrefix(change, "worker-1: hactl node configure") {
				s.Machines["worker-1"].Breaks = check.DNS
			}
		}
		s.apply().exits(1, "no further")
		equal(s, "changes", 1, len(s.Changes))
	})
}

func TestSettingThatWasRolledBackLeavesWorkOnlyIfPodsFail(t *testing.T) {
	for name, breaks := range map[string]check.Kind{"PodsWork": "", "PodsFail": check.DNS} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.apply().exits(0)
				s.set("Hosts", "sysctls: {vm.swappiness: 1}")
				s.Before = func(m *clustertest.Machine, line string) error {
					if !strings.HasPrefix(line, "hactl node configure") || strings.Contains(line, "--dry-run") {
						return nil
					}
					m.Breaks = breaks
					return errors.New("the kernel has refused it")
				}
				s.apply().exits(1, "the kernel has refused it")
				s.Before = nil
				s.edit("sysctls: {vm.swappiness: 1}", "")
				r, err := cluster.Plan(s.Context(), s.input())
				noError(s, err)
				equal(s, "something is left to do", breaks != "", len(r.Stages) > 0)
				equal(s, "the worker is suspect", breaks != "", s.Nodes["worker-1"].Annotations[state.SuspectAnnotation] != "")
			})
		})
	}
}

func TestUpdateTakesOneNodeFirst(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(6)
		s.set("Hosts", "maxUnavailable: 3\nsoftware: {containerd: v2.4.2}")
		s.apply().exits(0)
		file := s.file
		for version, want := range map[string]struct {
			code faults.Code
			text string
		}{
			clustertest.DoesNotStart: {faults.CodeFailed, "does not work with containerd"},
			clustertest.BreaksPods:   {faults.CodeFailed, "rolled back: worker-1"},
			clustertest.NeverReady:   {faults.CodeTimeout, "rolled back: worker-1"},
		} {
			s.edit("v2.4.2", version)
			s.apply().exits(want.code, want.text)
			equal(s, "other hosts were changed", false, slices.ContainsFunc(s.Changes, func(c string) bool {
				return !strings.HasPrefix(c, "worker-1: ") && c != "cp-1: hactl node drain worker-1 --remember"
			}))
			s.noCordon()
			s.file = file
			s.apply().exits(0).unchanged()
		}

		s.Machines["cp-2"].Software[nodeinfo.Containerd] = nodeinfo.Program{Version: "v1.7.24", Foreign: true}
		s.edit("v2.4.2", "v2.4.3")
		s.apply().exits(1, "cp-2 cannot get containerd v2.4.3").ran("worker-1: node update", "worker-6: node update", "cp-1: node update", "cp-3: node update")
		s.neverRan("cp-2")
		equal(s, "most down", map[nodeinfo.Role]int{nodeinfo.Worker: 3, nodeinfo.ControlPlane: 1}, s.MostDown)

		s.edit("v2.4.3", "v2.4.2")
		r, err := cluster.Plan(s.Context(), s.input())
		noError(s, err)
		equal(s, "it is a downgrade", true, len(r.Downgrades) > 0)
	})
}

// BenchmarkNothingToDo applies a file with all kinds of settings to simulated hosts that have them.
func BenchmarkNothingToDo(b *testing.B) {
	for _, hosts := range []int{25, 50, 100, 200} {
		b.Run(fmt.Sprint(hosts), func(b *testing.B) {
			s := newSite(b, "stacked")
			s.Instant = true
			s.addWorkers(hosts - 3)
			s.allSettings()
			s.apply().exits(0)
			for b.Loop() {
				s.Calls = nil
				s.apply().exits(0, "Nothing to do.")
			}
			b.ReportMetric(float64(len(s.Calls))/float64(hosts), "commands/host")
			b.ReportMetric(b.Elapsed().Seconds()*1000/float64(b.N*hosts), "ms/host")
		})
	}
}
