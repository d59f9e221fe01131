package etcdmaintenance_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/etcdmaintenance"
)

// world is an etcd cluster with members cp-1, cp-2, …, of which the first leads.
type world struct {
	t    *testing.T
	etcd *etcdtest.Memory
	task etcdmaintenance.Task
	told []string // progress and warnings
}

func peer(n int) string { return fmt.Sprintf("https://10.0.0.1%d:2380", n) }

func newWorld(t *testing.T, members int) *world {
	w := &world{t: t, etcd: etcdtest.NewMemory("cp-1", peer(1))}
	for n := 2; n <= members; n++ {
		w.etcd.Join(fmt.Sprintf("cp-%d", n), peer(n))
	}
	w.task = etcdmaintenance.Task{Etcd: w.etcd, Limit: time.Minute}
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) run(list []workflow.Phase[etcdmaintenance.Task]) error {
	return workflow.Run(w.t.Context(), list, &w.task, workflow.Options{Notify: func(e workflow.Event) {
		if e.Kind == workflow.Progress || e.Kind == workflow.Warning {
			w.told = append(w.told, e.Reason)
		}
	}})
}

// defragmented are the members in the order in which they were defragmented.
func (w *world) defragmented() string {
	var list []string
	for _, line := range w.told {
		if name, _, ok := strings.Cut(line, " defragments "); ok {
			list = append(list, name)
		}
	}
	return strings.Join(list, " ")
}

func TestDefrag(t *testing.T) {
	const much = 1e9
	cases := map[string]struct {
		reason  string
		members int
		change  func(*world)
		want    string // the members that are defragmented, in order
	}{
		"All": {"the leader is the last", 3, func(w *world) { w.etcd.Write(much) }, "cp-2 cp-3 cp-1"},
		"OtherLeader": {"whoever it is", 3, func(w *world) {
			w.etcd.Write(much)
			report, _ := w.etcd.Health(w.t.Context())
			w.must(w.etcd.MoveLeader(w.t.Context(), report.Members[0].ID, report.Members[1].ID))
		}, "cp-1 cp-3 cp-2"},
		"Little": {"a pause would gain nothing", 3, func(*world) {}, ""},
		"One": {"the others are small already", 3, func(w *world) {
			w.etcd.Write(much)
			w.must(w.etcd.Compact(w.t.Context()))
			report, _ := w.etcd.Health(w.t.Context())
			for _, m := range report.Members[:2] {
				w.must(w.etcd.Defragment(w.t.Context(), m.ID))
			}
		}, "cp-3"},
		"Forced":  {"the user wants it", 3, func(w *world) { w.task.Force = true }, "cp-2 cp-3 cp-1"},
		"Allowed": {"the user accepts an outage", 1, func(w *world) { w.etcd.Write(much); w.task.AllowOutage = true }, "cp-1"},
		"OneDead": {"the others stand still for a moment, which the user accepts", 3, func(w *world) {
			w.etcd.Write(much)
			w.must(w.etcd.Kill("cp-3"))
			w.task.AllowOutage = true
		}, "cp-2 cp-1"},
		"Learner": {"etcd defragments no learner", 3, func(w *world) {
			time.Sleep(10 * time.Second) // of the bubble: the members are connected
			_, err := w.etcd.AddLearner(w.t.Context(), peer(4))
			w.must(errors.Join(err, w.etcd.Start(peer(4), "cp-4"), w.etcd.Sync("cp-4")))
			w.etcd.Write(much)
		}, "cp-2 cp-3 cp-1"},
		"Lagging": {"it waits until all are in sync", 3, func(w *world) {
			w.etcd.Write(much)
			began := time.Now()
			w.must(w.etcd.Edit("cp-2", func(m *etcd.MemberHealth) {
				if time.Since(began) < 20*time.Second {
					m.Lag = 5000
				}
			}))
			w.etcd.Intercept(func(m etcdtest.Method) error {
				if m == etcdtest.MethodDefragment && time.Since(began) < 20*time.Second {
					t.Error("defragmented while cp-2 was behind")
				}
				return nil
			})
		}, "cp-2 cp-3 cp-1"},
		"Full": {"also without a member: etcd refuses all writes anyway", 3, func(w *world) {
			w.etcd.Write(etcdtest.Quota)
			w.must(w.etcd.Kill("cp-3"))
		}, "cp-2 cp-1"},
		"Repair":   {"the one command for a full etcd", 1, func(w *world) { w.etcd.Write(etcdtest.Quota); w.task.Repair = true }, "cp-1"},
		"NoRepair": {"it is not full", 3, func(w *world) { w.etcd.Write(much); w.task.Repair = true }, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, c.members)
				c.change(w)
				if err := w.run(etcdmaintenance.DefragPhases()); err != nil {
					t.Fatalf("%s: %v", c.reason, err)
				}
				if got := w.defragmented(); got != c.want {
					t.Errorf("%s: defragmented %q, want %q\n%q", c.reason, got, c.want, w.told)
				}
				w.must(w.etcd.CheckWrite(t.Context()))
				for _, m := range w.task.Result(t.Context(), false).Members {
					if strings.Contains(c.want, m.Name) && m.Size >= m.SizeBefore && !w.task.Force {
						t.Errorf("%s: %s has gained nothing: %+v", c.reason, m.Name, m)
					}
				}
			})
		})
	}
}

func TestRefuse(t *testing.T) {
	cases := map[string]struct {
		reason  string
		members int
		change  func(*world)
		code    faults.Code
		says    string // the fault with its fixes
	}{
		"OneDead":  {"the next one would cost the quorum", 3, func(w *world) { w.must(w.etcd.Kill("cp-3")) }, faults.CodeUnsafe, "bring back cp-3"},
		"Single":   {"the cluster would stand still", 1, func(*world) {}, faults.CodeUnsafe, "--allow-outage"},
		"Two":      {"two tolerate no failure", 2, func(*world) {}, faults.CodeUnsafe, "--allow-outage"},
		"NoQuorum": {"nothing can be changed", 3, func(w *world) { w.must(errors.Join(w.etcd.Kill("cp-2"), w.etcd.Kill("cp-3"))) }, faults.CodeUnsafe, "1 of 3 voting members answer"},
		"Nobody":   {"nothing is known", 1, func(w *world) { w.must(w.etcd.Kill("cp-1")) }, faults.CodeFailed, "no etcd member answers"},
		"Corrupt": {"no request would be answered", 3, func(w *world) {
			w.must(w.etcd.Edit("cp-2", func(m *etcd.MemberHealth) { m.Alarms = []string{"CORRUPT"} }))
		}, faults.CodeUnsafe, "cp-2 is corrupt"},
		"OtherCluster": {"it is not the etcd of this machine", 3, func(w *world) { w.task.Data = &etcd.Owner{Member: 1, Cluster: 7} }, faults.CodeUnsafe, "of cluster 7"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, c.members)
			w.etcd.Write(1e9)
			c.change(w)
			w.etcd.Intercept(func(m etcdtest.Method) error {
				if m != etcdtest.MethodHealth {
					t.Errorf("%s: %s before it was refused", c.reason, m)
				}
				return nil
			})
			err := w.run(etcdmaintenance.DefragPhases())
			var fault *faults.Fault
			if !errors.As(err, &fault) || fault.Code() != c.code || len(fault.Fixes) == 0 {
				t.Fatalf("%s: got %v, want a fault with a fix and code %d", c.reason, err, c.code)
			}
			if all := err.Error() + "\n" + strings.Join(fault.Fixes.Texts(), "\n"); !strings.Contains(all, c.says) {
				t.Errorf("%s: %q is not in\n%s", c.reason, c.says, all)
			}
		})
	}
}

// A member that dies during the run stops it before the next one pauses.
func TestMemberDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		w.etcd.Write(1e9)
		w.etcd.Intercept(func(m etcdtest.Method) error {
			if m == etcdtest.MethodDefragment {
				return w.etcd.Kill("cp-3")
			}
			return nil
		})
		var fault *faults.Fault
		if err := w.run(etcdmaintenance.DefragPhases()); !errors.As(err, &fault) || fault.Code() != faults.CodeUnsafe {
			t.Errorf("got %v, want a refusal", err)
		}
		if got := w.defragmented(); got != "cp-2" {
			t.Errorf("defragmented %q", got)
		}
	})
}

// Data that is in use cannot be freed.
func TestStillFull(t *testing.T) {
	w := newWorld(t, 3)
	w.etcd.Write(etcdtest.Quota)
	w.must(w.etcd.Edit("cp-2", func(m *etcd.MemberHealth) { m.Size, m.InUse = etcdtest.Quota, etcdtest.Quota }))
	w.task.Repair = true
	var fault *faults.Fault
	if err := w.run(etcdmaintenance.DefragPhases()); !errors.As(err, &fault) || !strings.Contains(fault.What, "still full") {
		t.Errorf("got %v", err)
	}
}

// The other control planes know that this one defragments etcd; a full etcd cannot store it.
func TestTurn(t *testing.T) {
	for written, want := range map[int64]string{1e9: "cp-1", etcdtest.Quota: ""} {
		synctest.Test(t, func(t *testing.T) {
			w, api := newWorld(t, 3), kubetest.NewMemory()
			w.etcd.Write(written)
			w.task.Turn = func(context.Context) membership.Turn {
				return membership.Turn{API: api, Name: "cp-1", What: "it is cp-1's turn", Limit: time.Minute}
			}
			holder := func(ctx context.Context) string {
				l := &coordinationv1.Lease{}
				l.Namespace, l.Name = "kube-system", membership.LeaseName
				if api.Get(ctx, l) != nil || l.Spec.HolderIdentity == nil {
					return ""
				}
				return *l.Spec.HolderIdentity
			}
			w.etcd.Intercept(func(m etcdtest.Method) error {
				if got := holder(t.Context()); m == etcdtest.MethodDefragment && got != want {
					t.Errorf("the turn is that of %q, want %q", got, want)
				}
				return nil
			})
			w.must(w.run(etcdmaintenance.DefragPhases()))
			if got := w.defragmented(); got != "cp-2 cp-3 cp-1" {
				t.Errorf("defragmented %q", got)
			}
			if got := holder(t.Context()); got != "" {
				t.Errorf("%s still has the turn", got)
			}
		})
	}
}

func TestCompact(t *testing.T) {
	w := newWorld(t, 1)
	w.etcd.Write(1e9)
	w.must(w.run(etcdmaintenance.CompactPhases()))
	got := w.task.Result(t.Context(), false)
	const size, inUse = 20480, 16384
	want := &etcdmaintenance.Result{Leader: "cp-1", Members: []etcdmaintenance.Sizes{{Name: "cp-1", SizeBefore: 1e9 + size, Size: 1e9 + size, InUseBefore: 1e9 + inUse, InUse: inUse}}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestMoveLeader(t *testing.T) {
	cases := map[string]struct {
		reason  string
		members int
		to      string
		change  func(*world)
		want    string // who leads, else the fault
		code    faults.Code
	}{
		"Any":       {"the next one", 3, "", func(*world) {}, "cp-2", 0},
		"Named":     {"by its name", 3, "cp-3", func(*world) {}, "cp-3", 0},
		"ByAddress": {"by its address", 3, "10.0.0.13", func(*world) {}, "cp-3", 0},
		"Leads":     {"it leads already", 3, "cp-1", func(*world) {}, "cp-1", 0},
		"Unknown":   {"a typing error", 3, "cp-9", func(*world) {}, `"cp-9" cannot lead`, faults.CodeUsage},
		"Dead":      {"it cannot lead", 3, "cp-3", func(w *world) { w.must(w.etcd.Kill("cp-3")) }, `"cp-3" cannot lead`, faults.CodeUsage},
		"Alone":     {"there is no other", 1, "", func(*world) {}, "no other member", faults.CodeUnsafe},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, c.members)
			c.change(w)
			w.task.Leader = c.to
			err := w.run(etcdmaintenance.LeaderPhases())
			if c.code != 0 {
				var fault *faults.Fault
				if !errors.As(err, &fault) || fault.Code() != c.code || !strings.Contains(fault.What, c.want) || len(fault.Fixes) == 0 {
					t.Errorf("%s: got %v, want %q", c.reason, err, c.want)
				}
				return
			}
			w.must(err)
			report, err := w.etcd.Health(t.Context())
			w.must(err)
			for _, m := range report.Members {
				if m.Leader != (m.Name == c.want) {
					t.Errorf("%s: %s leads: %t", c.reason, m.Name, m.Leader)
				}
			}
			if got := w.task.Result(t.Context(), false).Leader; got != c.want {
				t.Errorf("%s: the result names %s", c.reason, got)
			}
		})
	}
}

// What a member calls itself is shown in quotes unless it is a host's name.
func TestHostileName(t *testing.T) {
	w := newWorld(t, 3)
	w.etcd.Join("cp-4; reboot", peer(4))
	w.etcd.Write(1e9)
	w.must(w.run(etcdmaintenance.DefragPhases()))
	if got := w.task.Result(t.Context(), false).Members[3].Name; got != `"cp-4; reboot"` {
		t.Errorf("the result names %s", got)
	}
}
