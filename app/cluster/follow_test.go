package cluster_test

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/testing/lifetest"
)

// importsWhole requires an imported file with the same hosts and an empty plan.
func (s *site) importsWhole() *cluster.Imported {
	s.Helper()
	in, file := s.input(), s.file
	defer func() { s.file = file }()
	r, err := cluster.Import(s.Context(), in.Access, in.Spec.Present(spec.ControlPlane)[0].Address.String(), cluster.SSHOptions{})
	noError(s, err)
	s.file = r.Config
	s.plan().exits(0, "Nothing to do.")
	equal(s, "hosts", len(in.Spec.Present(spec.ControlPlane, spec.Worker, spec.Etcd, spec.LoadBalancer)), len(s.input().Spec.Hosts))
	return r
}

func TestImportKeepsWhatItCannotBringBack(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.writeLocal("login", "me:s3cr3t")
		s.writeLocal("demo.tgz", string(packChart(s, "demo", "1.0.0")))
		s.set("Hosts", `registries: [{name: images.example.com, loginFile: login}]
charts: [{name: demo, namespace: demo, chart: demo.tgz, values: {password: s3cr3t}}]
sysctls: {vm.swappiness: 1}
runPodsOnControlPlanes: true
snapshots: {recipients: [`+recipient+`]}`)
		s.apply().exits(0)
		r := s.importsWhole()
		if !strings.Contains(r.Warnings[0], "charts, registries") || !strings.Contains(r.Config, "loginFile: login") ||
			strings.Contains(r.Config+s.Machines["cp-1"].Disk[spec.RecordFile], "s3cr3t") {
			t.Errorf("%q\n%s", r.Warnings, r.Config)
		}
		s.file = r.Config
		s.apply().exits(0)
		if again := s.importsWhole(); !slices.Equal(again.Warnings, r.Warnings) {
			t.Errorf("the second import warns of %q, and the first of %q", again.Warnings, r.Warnings)
		}
		delete(s.Machines["cp-1"].Disk, spec.RecordFile) // as on a cluster of an earlier release
		s.importsWhole()
	})
}

// renumber moves machines into another subnet, and corrects the file.
func (s *site) renumber(hosts ...string) {
	for _, name := range hosts {
		old := s.Machines[name].Addresses[0]
		next := strings.Replace(old, "10.0.", "10.1.", 1)
		s.Renumber(name, next)
		s.edit(old, next)
	}
}

func TestAllHostsMove(t *testing.T) {
	for _, example := range []string{"stacked", "external-etcd", "single"} {
		for killAt := range 4 {
			simulate(t, example, func(s *site) {
				s.apply().exits(0)
				nodes := keys(s.Nodes)
				s.renumber(strings.Fields(keys(s.Machines))...)
				s.file = strings.ReplaceAll(s.file, "10.0.0.100", "10.1.0.100")
				s.diagnose().exits(1, "it has moved from 10.0.0.11 to 10.1.0.11", "hactl cluster apply")
				s.plan().exits(0, "moved: cp-1 from 10.0.0.11 to 10.1.0.11")
				l := lifetime{s, lifetest.Step{KillAt: killAt * killAt}}
				l.run(s.apply)
				s.plan().exits(0, "Nothing to do.")
				s.diagnose().exits(0)
				s.importsWhole()
				equal(s, "Nodes", nodes, keys(s.Nodes))
			})
		}
	}
}

func TestOneHostMovesAlone(t *testing.T) {
	for _, name := range []string{"cp-2", "worker-1"} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			s.renumber(name)
			s.apply().exits(0).ran(name + ": node set-address")
			s.neverRan("cp-1: hactl node set-address")
		})
	}
}

func TestMovesThatAreRefused(t *testing.T) {
	move := func(s *site, name, address string) {
		s.edit(s.Machines[name].Address, address)
		s.Renumber(name, address)
	}
	for text, more := range map[string]func(*site){
		"both an old and a new address": func(s *site) { move(s, "cp-3", "10.0.0.12") },
		"a range of pods or Services":   func(s *site) { move(s, "cp-3", "10.96.0.13") },
		"only while all control planes": func(s *site) { s.Machines["cp-3"].Off = true },
		"is not finished":               func(s *site) { s.Machines["cp-3"].OnTrial = true },
		"has joined with the address":   func(s *site) { s.Machines["cp-2"].Addresses = []string{"10.1.0.12", "10.0.0.12"} },
	} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			s.renumber("cp-2")
			more(s)
			s.apply().exits(faults.CodeUnsafe, text).unchanged()
		})
	}
}

func TestAWorkerCannotMoveTheEndpoint(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		worker := s.Machines["worker-1"]
		worker.Address, worker.Disk[nodeinfo.MovesFile] = "10.0.0.11", `[{"old": "10.0.0.100", "new": "10.0.0.21"}]`
		s.renumber("cp-2")
		s.apply()
		equal(s, "the endpoint", "https://10.0.0.100:16443", s.Endpoint())
		equal(s, "cp-1", "10.0.0.11", s.Machines["cp-1"].Address)
	})
}

func TestFullPodRange(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.in.AllowOutage = true
		s.set("ClusterConfiguration", "networking: {podSubnet: 10.244.0.0/23}")
		s.add("worker-1", "worker")
		s.apply().exits(0)
		s.add("worker-2", "worker")
		s.plan().exits(faults.CodeUnsafe, "worker-2", "networking.podSubnet: 10.244.0.0/22")
		s.edit("/23", "/22")
		s.apply().exits(0).ran("cp-1: apply", "worker-2: join")
		s.edit("/22", "/23")
		s.apply().exits(faults.CodeUsage, "cannot change networking.podSubnet").unchanged()
	})
}

func TestSQLiteGrowsUp(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.set("ClusterConfiguration", "controlPlaneEndpoint: 10.0.0.11:6443")
		s.file = regexp.MustCompile(`(?m)^etcd:.*\n`).ReplaceAllString(s.file, "")
		silent := s.file
		const store = "---\n{apiVersion: hactl.io/v1alpha1, kind: HighAvailability, datastore: {type: sqlite}}\n"
		s.file += store
		s.apply().exits(0)
		s.file = silent
		s.plan().exits(0, "the cluster's data stays in sqlite")
		s.add("cp-2", "control-plane")
		s.add("cp-3", "control-plane")
		s.apply().exits(faults.CodeUnsafe, "datastore: {type: etcd}").unchanged()
		s.file += strings.Replace(store, "sqlite", "etcd", 1)
		s.apply().exits(faults.CodeUnsafe, "--allow-outage").unchanged()
		s.in.AllowOutage = true
		s.apply().exits(0).ran("cp-1: datastore migrate --to etcd")
		equal(s, "members", "cp-1 cp-2 cp-3", keys(s.Members))
	})
}

func TestImportAfterAFailedFlagOfOneHost(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.edit("name: worker-1,", `name: worker-1, nodeRegistration: {kubeletExtraArgs: [{name: system-reserved, value: "memory=1GB"}]},`)
		s.Before = func(_ *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl node configure") && !strings.Contains(line, "--dry-run") {
				return errors.New("it was rolled back")
			}
			return nil
		}
		s.apply().exits(1)
		r, err := cluster.Import(s.Context(), s.input().Access, "10.0.0.11", cluster.SSHOptions{})
		noError(s, err)
		if strings.Contains(r.Config, "1GB") || !strings.Contains(strings.Join(r.Warnings, " "), "edits of: kubelet") {
			t.Errorf("%q: %s", r.Warnings, r.Config)
		}
	})
}

func TestImportAfterAFailedApply(t *testing.T) {
	for _, c := range []struct {
		part, setting string
		hasLevels     bool
	}{
		{"sysctls", "sysctls: {vm.swappiness: 111}", true},
		{"modules", "modules: [m111]", true},
		{"packages", "packages: [p111]", true},
		{"proxy", "proxy: {url: 'http://p111.example.com'}", false},
		{"registries", "registries: [{name: docker.io, mirrors: ['https://m111.example.com']}]", false},
	} {
		for level, set := range map[string]func(*site){
			"all":  func(s *site) { s.set("Hosts", c.setting) },
			"role": func(s *site) { s.set("Hosts", "roles: {worker: {"+c.setting+"}}") },
			"host": func(s *site) { s.edit("name: worker-1,", "name: worker-1, "+c.setting+",") },
		} {
			if level != "all" && !c.hasLevels {
				continue
			}
			t.Run(c.part+"/"+level, func(t *testing.T) {
				simulate(t, "stacked", func(s *site) {
					set(s)
					s.apply().exits(0)
					s.edit(c.setting, strings.Replace(c.setting, "111", "999", 1))
					s.Before = func(_ *clustertest.Machine, line string) error {
						if strings.HasPrefix(line, "hactl node configure") && !strings.Contains(line, "--dry-run") {
							return errors.New("it has failed")
						}
						return nil
					}
					for range 2 {
						s.apply().exits(1)
					}
					s.Before = nil
					r, err := cluster.Import(s.Context(), s.input().Access, "10.0.0.11", cluster.SSHOptions{})
					noError(s, err)
					if strings.Contains(r.Config, "999") || !strings.Contains(strings.Join(r.Warnings, " "), "edits of: "+c.part) {
						t.Errorf("%q: %s", r.Warnings, r.Config)
					}
					s.file = r.Config
					s.plan().exits(0)
				})
			})
		}
	}
}
