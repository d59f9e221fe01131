package cluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// incident is a cluster in trouble, and the command for it.
type incident struct {
	name string
	// rescue says that the command must work whatever one worker or load balancer does.
	rescue bool
	cause  func(*site)
	run    func(*site, cluster.Input) (result, error)
}

var incidents = []incident{
	{"Repair", true, func(s *site) { s.spoilMember("cp-2") }, func(s *site, in cluster.Input) (result, error) {
		return cluster.Repair(s.Context(), in, false)
	}},
	{"Renew", true, func(*site) {}, func(s *site, in cluster.Input) (result, error) { return cluster.Renew(s.Context(), in, "all") }},
	{"Recover", true, func(s *site) { s.wipe("cp-1"); s.wipe("cp-2") }, func(s *site, in cluster.Input) (result, error) {
		return cluster.Recover(s.Context(), in, cluster.Snapshot{})
	}},
	{"Restore", true, func(s *site) {
		s.wipe("cp-1")
		s.wipe("cp-2")
		s.wipe("cp-3")
		s.writeLocal("saved", "sealed with ")
	}, func(s *site, in cluster.Input) (result, error) {
		return cluster.Recover(s.Context(), in, cluster.Snapshot{File: filepath.Join(s.dir, "saved")})
	}},
	{"DeadEndpoint", false, func(s *site) {
		s.Machines["lb-1"].LoadBalancer.Running, s.Machines["lb-2"].LoadBalancer.Running = false, false
	}, func(s *site, in cluster.Input) (result, error) { return cluster.Apply(s.Context(), in) }},
}

// createBalanced makes a cluster with stacked etcd, two load balancers and three workers.
func (s *site) createBalanced() {
	d := description{name: "production", version: "v1.37.1", endpoint: "10.0.0.100:6443"}
	d.add("lb", "load-balancer", "10.0.0.9", 2)
	d.add("cp", "control-plane", "10.0.0.1", 3)
	d.add("worker", "worker", "10.0.0.2", 3)
	s.file = d.String()
	s.apply().exits(0)
	time.Sleep(48 * time.Hour)
}

// untruths returns words that would mean something in the facts of a host.
func (s *site) untruths() []string {
	other := s.Machines["cp-3"]
	return []string{
		"", "evil", "cp-1", "worker-2", "none", "worker", "control-plane", "etcd", "v1.36.4", "v1.38.0",
		"10.0.0.11", "10.0.0.22", "10.0.0.77", "10.0.0.100", "https://10.0.0.11:6443", "https://10.0.0.77:6443", "cp-1=10.0.0.77:6443",
		"sha256:" + clustertest.Sum("another CA"), s.Machines["worker-2"].CACertHash, other.MachineID + other.BootID,
		state.UncheckedFile, view.EtcdCAKey, "/etc/kubernetes/pki/ca.key", nodeinfo.InstallPath, "10-other.conflist",
		string(nodeinfo.KindEtcdData), string(nodeinfo.KindRuntimeData), string(nodeinfo.KindDisk), string(nodeinfo.KindAddress),
		string(nodeinfo.Copy), string(nodeinfo.Lend), string(nodeinfo.Join), string(nodeinfo.Balance), string(nodeinfo.Expired),
	}
}

// began matches the time in the file of a recovery, which is that of the run.
var began = regexp.MustCompile(`"began":"[^"]*"`)

var errOnlyPlanned = errors.New("the test wants only the plan")

// stepsBeside returns the steps that a command would run, apart from those on a host or about it. Checks
// and the tokens for joins serve whichever hosts need them.
func (s *site) stepsBeside(host string, in cluster.Input, c incident) (steps []string, err error) {
	in.Confirm = func(_ context.Context, r *cluster.Result) error {
		for _, stage := range r.Stages {
			for _, t := range stage.Tasks {
				for _, st := range t.Steps {
					text := fmt.Sprintln(st.Host, st.Action, st.Command, st.Path, st.SourceHost, st.Source, began.ReplaceAllString(string(st.Input), ""))
					shared := []step.Action{step.Check, step.Try, step.Await, step.AwaitNodes, step.Register, step.Invite, step.Revoke}
					isOwn := t.Host == host || strings.Contains(text, host) || strings.Contains(text, nodeinfo.MovesFile)
					if !isOwn && !slices.Contains(shared, st.Action) {
						steps = append(steps, text)
					}
				}
			}
		}
		return errOnlyPlanned
	}
	in.AllowDowngrade = true
	if _, err = c.run(s, in); errors.Is(err, errOnlyPlanned) {
		err = nil
	}
	return steps, err
}

// For any facts of one worker or load balancer, only the steps on or about that host change.
func TestUntrustedHostSpeaksOnlyForItself(t *testing.T) {
	fields := leaves(reflect.TypeFor[nodeinfo.Facts]())
	rounds := 4
	if testing.Short() {
		rounds = 1
	}
	for n, c := range incidents {
		t.Run(c.name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.createBalanced()
				words := s.untruths()
				c.cause(s)
				in := s.input()
				for _, host := range []string{"worker-1", "lb-1"} {
					honest, err := s.stepsBeside(host, in, c)
					noError(s, err)
					for seed := range rounds * len(fields) {
						var lie []byte
						s.Machines[host].Lie = func(f *nodeinfo.Facts) {
							d, v := newDrawer(uint64(n<<20+seed), words...), reflect.ValueOf(f).Elem()
							d.fill(v.FieldByIndex(fields[seed%len(fields)]))
							for range seed / len(fields) {
								d.fill(v.FieldByIndex(fields[d.IntN(len(fields))]))
							}
							lie, _ = json.Marshal(f)
						}
						steps, err := s.stepsBeside(host, in, c)
						added := slices.DeleteFunc(slices.Clone(steps), func(st string) bool { return slices.Contains(honest, st) })
						if len(added) > 0 || c.rescue && (err != nil || len(steps) != len(honest)) {
							t.Errorf("%s, seed %d: %v; %d steps instead of %d, with %q\nfacts: %s", host, seed, err, len(steps), len(honest), added, lie)
						}
					}
					s.Machines[host].Lie = nil
				}
				s.Calls = nil // other tests check these command lines
			})
		})
	}
}

func TestBalancerCannotNameAnAddressToReplace(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createBalanced()
		s.Machines["lb-1"].LoadBalancer.Running, s.Machines["lb-2"].LoadBalancer.Running = false, false
		s.Machines["lb-1"].Lie = func(f *nodeinfo.Facts) { f.LoadBalancer.VirtualIP = "10.0.0.77" }
		s.plan().lacks("10.0.0.77", "set-address")
	})
}

// offered matches a line for the operator's machine that has the word evil.
var offered = regexp.MustCompile(`hactl cluster [^\n]*evil`)

// No command that a worker or a load balancer makes up is offered for another machine.
func TestUntrustedHostGetsCommandsOnlyForItself(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createBalanced()
		in := s.input()
		for seed := range 60 {
			host, fixes := []string{"worker-1", "lb-1"}[seed%2], make([]faults.Action, 8)
			d := newDrawer(uint64(seed), "cp-1", host, "evil", "hactl diff --host cp-1 evil", "hactl cluster ssh cp-1 -- evil")
			for i := range fixes {
				d.fill(reflect.ValueOf(&fixes[i]).Elem())
				fixes[i].Place = []faults.Place{
					faults.Here, faults.OnHost, faults.AnyControlPlane, faults.AnyEtcdHost, faults.Operator,
					faults.EachControlPlane, faults.OtherControlPlane, faults.ChosenHost,
				}[i]
				fixes[i].After = strings.TrimPrefix(fixes[i].After, "evil") // prose after a command is no part of it
				fixes[i].After = strings.TrimPrefix(fixes[i].After, "hactl diff --host cp-1 evil")
			}
			damage := nodeinfo.Damage{Kind: nodeinfo.KindFile, Thing: "/etc/x", Condition: nodeinfo.Corrupt}
			damage.Fix = faults.Offer(fixes...)
			s.Machines[host].Damage = []nodeinfo.Damage{damage}
			status, err := cluster.Status(s.Context(), in)
			noError(s, err)
			lines := status.Damage[0].Fix.Texts()
			s.Machines[host].Damage = nil
			s.failOn(host, "node facts", faults.CodeFailed.Fault("it fails", nil).With(fixes...))
			planned, err := cluster.Plan(s.Context(), in)
			noError(s, err)
			s.Before = nil
			for _, line := range append(lines, planned.Skipped[0].Fix.Texts()...) {
				if command := offered.FindString(line); command != "" && !strings.HasPrefix(command, "hactl cluster ssh "+host+" -- ") {
					t.Errorf("seed %d: %s", seed, line)
				}
			}
		}
	})
}

// Each exchange with one worker or load balancer stalls or fails in turn. The command ends and names that
// host, and a rescue does all its other work.
func TestUntrustedHostHoldsUpNoCommand(t *testing.T) {
	looks := []incident{
		{name: "Status", run: func(s *site, in cluster.Input) (result, error) { return cluster.Status(s.Context(), in) }},
		{name: "Plan", run: func(s *site, in cluster.Input) (result, error) { return cluster.Plan(s.Context(), in) }},
		{name: "Support", run: func(s *site, in cluster.Input) (result, error) {
			return cluster.Support(s.Context(), in, filepath.Join(s.TempDir(), "support"))
		}},
		{name: "Apply", run: func(s *site, in cluster.Input) (result, error) { return cluster.Apply(s.Context(), in) }},
	}
	hindrances := []error{clustertest.ErrStall, errors.New("input/output error")}
	if testing.Short() {
		hindrances = hindrances[:1]
	}
	for _, c := range append(looks, slices.DeleteFunc(slices.Clone(incidents), func(c incident) bool { return !c.rescue })...) {
		t.Run(c.name, func(t *testing.T) {
			for _, host := range []string{"worker-1", "lb-1"} {
				exchanges, honest := hindered(t, c, host, -1, nil)
				for at := range exchanges {
					for _, hindrance := range hindrances {
						if _, changes := hindered(t, c, host, at, hindrance); c.rescue && !slices.Equal(honest, changes) {
							t.Errorf("%s, exchange %d, %v: the control planes got\n%q, not\n%q", host, at, hindrance, changes, honest)
						}
					}
				}
			}
		})
	}
}

// hindered runs a command while a host hinders all exchanges from one on, counted from zero. It returns
// their number, and the kinds of change on the control planes.
func hindered(t *testing.T, c incident, host string, first int, hindrance error) (exchanges int, changes []string) {
	simulate(t, "stacked", func(s *site) {
		s.createBalanced()
		if c.cause != nil {
			c.cause(s)
		}
		var struck string
		s.Machines[host].Disk[nodeinfo.InstallPath] = "another build" // so that it needs an upload
		s.Machines[host].Hinder = func(exchange string) error {
			if exchanges++; first < 0 || exchanges <= first {
				return nil
			}
			struck += exchange + "; "
			return hindrance
		}
		in, warned := s.input(), false
		in.Access.Notify = func(e cluster.Event) { warned = warned || e.Host == host && e.Kind == workflow.Warning }
		began := time.Now()
		o := s.saw(c.run(s, in))
		limit := 3 * time.Hour
		if c.cause == nil && c.name != "Apply" {
			limit = 15 * time.Minute
		}
		if took := time.Since(began); took > limit {
			t.Errorf("%s: the command took %s after: %s", host, took, struck)
		}
		// Nothing depends on a host's record of its files, or on its mark for the next check.
		matters := !regexp.MustCompile(`^(\S+ \S+ node (remember --checked|facts --diagnose [^;]+); |rm -f \S+; |find [^;]+; )*$`).MatchString(struck)
		matters = matters || c.name != "Renew" && strings.Contains(struck, "--diagnose") // it asks only for that record
		if matters && !strings.Contains(o.text, host) && !warned {
			t.Errorf("%s is not named after: %s\n%s", host, struck, o.text)
		}
		for _, change := range s.Changes {
			if words := strings.Fields(change); strings.HasPrefix(change, "cp-") {
				changes = append(changes, strings.Join(words[:3], " "))
			}
		}
		slices.Sort(changes)
		s.Calls = nil // other tests check these command lines
	})
	return exchanges, changes
}
