//go:build linux

package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/machine"
	"github.com/hactl/hactl/internal/testing/goldentest"
)

// exampleCluster returns a cluster in which everything takes slow times as long.
func exampleCluster(of tool, how mode, slow float64) cluster {
	c := cluster{Tool: of, Mode: how, Others: 0.02}
	at := 0.0
	for _, node := range []string{"cp-1", "cp-2", "cp-3", "worker-1"} {
		took := 10 * slow
		c.Commands = append(c.Commands, command{
			Node: node, Start: at, End: at + took, CPU: slow, Used: 15 * slow, Peak: int64(slow * 50e6), Mapped: int64(slow * 30e6),
			Spans: []span{{"preflight", at, at + took/4}, {"certs/ca", at + took/4, at + took/2}, {"certs/sa", at + took/2, at + took*3/4}},
		})
		if how == serial || node == "cp-1" {
			at += took
		}
		c.Ready = at + 1
	}
	c.Working = c.Ready + map[tool]float64{hactl: 2, kubeadm: 9, baseline: 3}[of]
	c.Used = 1.5 * c.Ready
	return c
}

func exampleRecord() record {
	r := record{
		Machine:  machine.Machine{Processor: "Example 1000", Processors: 2, Memory: 8 << 30, Kernel: "6.1.0"},
		Versions: []machine.Version{{Of: "Kubernetes", Is: "v1.37.1"}, {Of: "hactl", Is: "v0.1.0"}},
	}
	for _, s := range []struct {
		balancer, speed string
		slow            float64 // how long hactl takes, where kubeadm takes 1
		noise           []float64
	}{{"readyz", "half", 0.6, []float64{2}}, {"tcp", "as-is", 0.9, []float64{1, 1.1}}, {"readyz", "as-is", 0.5, []float64{1, 1.2, 0.9}}} {
		one := series{Balancer: s.balancer, Speed: s.speed, Build: "v0.1.0", Commands: []string{"hactl init -o json", "kubeadm init"}}
		for _, noise := range s.noise {
			one.Pairs = append(one.Pairs, pair{Clusters: []cluster{
				exampleCluster(hactl, serial, s.slow*noise), exampleCluster(kubeadm, serial, noise), exampleCluster(hactl, atOnce, (s.slow-0.1)*noise), exampleCluster(kubeadm, atOnce, 5*noise),
			}})
		}
		r.replace(one)
	}
	r.DatastoresBuild, r.WaysBuild, r.UpgradesBuild = "v0.1.0", "v0.2.0", "v0.2.0"
	half := &r.Series[2]
	half.Baseline, half.Pairs[0].Clusters = "hactl-v0.0.9", append(half.Pairs[0].Clusters, exampleCluster(baseline, atOnce, 3))
	r.Series[0].Pairs[1].Failed = []tool{kubeadm}
	for _, n := range []float64{1, 1.1} {
		r.Datastores = append(r.Datastores, oneNode{"SQLite", 7 * n, int64(50e6 * n), int64(900e6 * n)}, oneNode{"etcd", 6 * n, int64(60e6 * n), int64(950e6 * n)})
	}
	r.Ways = []way{{Name: "no balancer", Median: 5, Slowest: 12.5, Requests: 2000}, {Name: "HAProxy", Median: 6, Slowest: 14, Requests: 1900.4, Rest: 9e6, Held: 60e6, CPU: 0.004}}
	for _, of := range []tool{hactl, kubeadm, baseline} {
		slow := map[tool]float64{hactl: 1, kubeadm: 2.5, baseline: 2}[of]
		r.Upgrades = append(r.Upgrades, upgrade{Tool: of, Writes: 10, Requests: 5000, Failed: int(slow) - 1, Gap: 0.3 * slow, Others: 0.02, Total: 110 * slow, Nodes: map[string]float64{"cp-1": 36 * slow, "cp-2": 35 * slow, "cp-3": 38 * slow, "worker-1": slow}})
	}
	for _, noise := range []float64{1, 1.2} {
		r.Commands = append(r.Commands, exampleCommands(hactl, "v0.2.0", 0.6*noise*noise), exampleCommands(baseline, "v0.0.9", noise))
	}
	r.Link = []operated{exampleCommands(hactl, "v0.2.0", 8), exampleCommands(baseline, "v0.0.9", 10)}
	for _, hosts := range sizes {
		run := operated{Build: "v0.2.0", Hosts: int(hosts), Timings: map[string]timing{}}
		for _, op := range upkeep {
			run.Timings[op.name] = timing{Seconds: float64(hosts)}
		}
		run.Timings["`reset`"] = timing{Seconds: 9, Step: "reset", StepSeconds: 7}
		r.Upkeep = append(r.Upkeep, run)
	}
	return r
}

func exampleCommands(of tool, build string, slow float64) operated {
	run := operated{Tool: of, Build: build, Others: 0.02, Timings: map[string]timing{}}
	for i, o := range operations {
		run.Timings[o.name] = timing{Seconds: slow * float64(10*(i+1)), Used: slow * 20, Peak: int64(60e6 + slow*1e6*float64(i))}
	}
	return run
}

func TestReportOfCommandsWithoutBaseline(t *testing.T) {
	text := report(record{Commands: []operated{exampleCommands(hactl, "v0.2.0", 1)}})
	if !strings.Contains(text, "| a new worker | 40.0 s |\n") || strings.Contains(text, "ratio") {
		t.Errorf("want times without ratios:\n%s", text)
	}
}

func TestReport(t *testing.T) {
	goldentest.Check(t, "report.golden", report(exampleRecord()))
}

func TestReportOfBusyMachine(t *testing.T) {
	const warning = "The machine was not idle"
	r := exampleRecord()
	if strings.Contains(report(r), warning) {
		t.Error("the report of an idle machine has the warning")
	}
	for _, p := range r.pairs() {
		for i := range p.Clusters {
			p.Clusters[i].Others = 0.4
		}
	}
	if !strings.Contains(report(r), warning) {
		t.Error("the report of a busy machine has no warning")
	}
}

func TestReportOfRecordWithoutWorking(t *testing.T) {
	r := exampleRecord()
	for _, p := range r.pairs() {
		for i := range p.Clusters {
			p.Clusters[i].Working = 0
		}
	}
	text := report(r)
	if strings.Contains(text, "| working (") || !strings.Contains(text, "| 3 | | 0.10") {
		t.Errorf("a time that was not measured must stay empty:\n%s", text)
	}
}

// TestValuesMatch checks that both tools have the same number of values in each
// measure, in the order of the runs, because they are divided one by one.
func TestValuesMatch(t *testing.T) {
	r := exampleRecord().Series[0]
	for _, m := range measures {
		ours, theirs := r.values(m, hactl), r.values(m, kubeadm)
		if len(ours) == 0 || len(ours) != len(theirs) {
			t.Errorf("%s: %d values and %d", m.name, len(ours), len(theirs))
		}
	}
	if diff := cmp.Diff([]float64{5, 5, 6, 6, 4.5, 4.5}, r.values(planeTime, hactl)); diff != "" {
		t.Errorf("%s: -want +got\n%s", planeTime.name, diff)
	}
}

func TestRowsAreOfOneBuild(t *testing.T) {
	for _, c := range []struct {
		name, build, balancers, machines string
		refused                          bool
	}{
		{"SameBuild", "v0.1.0", "tcp", "as-is", false},
		{"OtherBuildOneRow", "v0.2.0", "tcp", "as-is", true},
		{"OtherBuildAllRows", "v0.2.0", "", "", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			list, err := settings(c.balancers, c.machines)
			if err != nil {
				t.Fatal(err)
			}
			r := exampleRecord()
			r.build = c.build
			if err := r.checkOneBuild(list); (err != nil) != c.refused {
				t.Errorf("got %v, want refused = %t", err, c.refused)
			}
		})
	}
}

func TestBest(t *testing.T) {
	r := exampleRecord().Series[0]
	if got := r.best(allReady, hactl); got != atOnce {
		t.Errorf("hactl's best mode is %s", got)
	}
	if got := r.best(allReady, kubeadm); got != serial {
		t.Errorf("kubeadm's best mode is %s", got)
	}
}

func TestSpread(t *testing.T) {
	for _, c := range []struct {
		name, reason string
		values       []float64
		want         spread
	}{
		{"Odd", "the middle one", []float64{3, 1, 2}, spread{2, 1, 3}},
		{"Even", "the mean of the two in the middle", []float64{4, 1, 2, 3}, spread{2.5, 1, 4}},
		{"None", "there are no values", nil, spread{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := spreadOf(c.values); got != c.want {
				t.Errorf("%s: got %v, want %v", c.reason, got, c.want)
			}
		})
	}
}
