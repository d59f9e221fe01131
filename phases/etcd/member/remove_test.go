package member_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/member"
)

func (n *node) removeTask() *member.RemoveTask {
	return &member.RemoveTask{
		Files: n, API: api{n.w.api, n}, Etcd: n.dial, NodeName: n.name(), Dir: dir,
		Timeouts: n.task().Timeouts, DataDir: "/var/lib/etcd",
	}
}

// joined is a node of the world whose etcd votes, beside so many others.
func joined(t *testing.T, w *world, others ...int) *node {
	t.Helper()
	w.etcd.Settle(0)
	n := w.node(2)
	if o := n.join(t.Context()); o.err != nil {
		t.Fatal(o.err)
	}
	for _, i := range others {
		w.voter(i)
	}
	return n
}

// alone is the only node of its cluster, cp-1.
func alone(t *testing.T, w *world) *node {
	t.Helper()
	n := w.node(1)
	write(t, n)
	list, err := w.etcd.Members(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	put(t, n, segment, etcdtest.LogHead(list[0].ID, clusterA))
	return n
}

// begun makes the task that of a node on which a join was killed.
func begun(t *member.RemoveTask) {
	t.Begun, t.Advertise = true, netip.MustParseAddr("10.0.0.12")
}

// reused is a node that was removed from the cluster while it was off. Its address is now that
// of cp-9.
func reused(t *testing.T, w *world) *node {
	t.Helper()
	n := joined(t, w, 3)
	list, err := w.etcd.Members(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(list, func(m etcd.Member) bool { return m.HasPeer(peer(2)) })
	if err := w.etcd.Remove(t.Context(), list[i].ID); err != nil {
		t.Fatal(err)
	}
	w.etcd.Join("cp-9", peer(2))
	return n
}

func TestRemove(t *testing.T) {
	cases := map[string]struct {
		reason string
		set    func(*testing.T, *world) *node
		task   func(*member.RemoveTask)
		end    workflow.Kind
		want   string // the members after it
		tells  string
	}{
		"OfThree": {
			reason: "two stay and have a quorum",
			set:    func(t *testing.T, w *world) *node { return joined(t, w, 3) },
			end:    workflow.Finished, want: "cp-1 voter, cp-3 voter", tells: "3 → 2 voting members, tolerates 1 → 0 failures",
		},
		"OfTwo": {
			reason: "the other one stays",
			set:    func(t *testing.T, w *world) *node { return joined(t, w) },
			end:    workflow.Finished, want: "cp-1 voter", tells: "2 → 1 voting members",
		},
		"OwnIsDead": {
			reason: "a member that does not run is taken out by the others",
			set:    func(t *testing.T, w *world) *node { n := joined(t, w, 3); kill(t, w, "cp-2"); return n },
			end:    workflow.Finished, want: "cp-1 voter, cp-3 voter", tells: "3 → 2",
		},
		"Learner": {
			reason: "a join that was given up leaves a learner and no manifest; the node's record knows it",
			set:    func(t *testing.T, w *world) *node { learner(t, w, 2); return w.node(2) },
			task: func(t *member.RemoveTask) {
				t.Recorded, t.Advertise = true, netip.MustParseAddr("10.0.0.12")
			},
			end: workflow.Finished, want: "cp-1 voter",
		},
		"Begun": {
			reason: "a join was killed when it had added the learner",
			set:    func(t *testing.T, w *world) *node { learner(t, w, 2); return w.node(2) },
			task:   begun, end: workflow.Finished, want: "cp-1 voter",
		},
		"BegunElsewhere": {
			reason: "a join was killed earlier, and another machine has the address now",
			set:    func(_ *testing.T, w *world) *node { w.voter(2); return w.node(2) },
			task:   begun, end: workflow.Unchanged, want: "cp-1 voter, cp-2 voter",
		},
		"BegunUnreachable": {
			reason: "most likely, etcd has no member of this node, so it need not answer",
			set: func(_ *testing.T, w *world) *node {
				n := w.node(2)
				n.step = func(call string) error {
					if call == "health" {
						return etcd.ErrUnreachable
					}
					return nil
				}
				return n
			},
			task: begun, end: workflow.Finished, want: "cp-1 voter", tells: "hactl node remove 10.0.0.12",
		},
		"ByName": {
			reason: "the record does not know the address, the member list knows the name",
			set: func(t *testing.T, w *world) *node {
				n := joined(t, w)
				if err := n.Memory.Remove(t.Context(), manifest); err != nil {
					t.Fatal(err)
				}
				return n
			},
			task: func(t *member.RemoveTask) { t.Recorded = true },
			end:  workflow.Finished, want: "cp-1 voter",
		},
		"Again": {
			reason: "it is gone already",
			set: func(t *testing.T, w *world) *node {
				n := joined(t, w)
				if o := do(t.Context(), member.RemovePhase(), n.removeTask()); o.err != nil {
					t.Fatal(o.err)
				}
				return n
			},
			end: workflow.Unchanged, want: "cp-1 voter",
		},
		"AddressReused": {
			reason: "the member was removed while this machine was off, and another machine has got its address",
			set:    reused,
			end:    workflow.Unchanged, want: "cp-1 voter, cp-3 voter, cp-9 voter",
		},
		"NameReused": {
			reason: "the same, and an interrupted reset has removed the manifest",
			set: func(t *testing.T, w *world) *node {
				n := reused(t, w)
				if err := n.Memory.Remove(t.Context(), manifest); err != nil {
					t.Fatal(err)
				}
				return n
			},
			task: func(t *member.RemoveTask) {
				t.Recorded, t.Advertise = true, netip.MustParseAddr("10.0.0.12")
			},
			end: workflow.Unchanged, want: "cp-1 voter, cp-3 voter, cp-9 voter",
		},
		"Worker": {
			reason: "neither manifest nor record: etcd is not even asked",
			set: func(t *testing.T, w *world) *node {
				n := w.node(2)
				n.step = func(call string) error { t.Errorf("it calls %s", call); return nil }
				return n
			},
			end: workflow.Unchanged, want: "cp-1 voter",
		},
		"External": {
			reason: "etcd runs elsewhere, whatever lies on this node",
			set:    func(t *testing.T, w *world) *node { return joined(t, w) },
			task:   func(t *member.RemoveTask) { t.External = true },
			end:    workflow.Skipped, want: "cp-1 voter, cp-2 voter",
		},
		"NeverStarted": {
			reason: "an init that came no further than the manifest: there is nothing to lose",
			set: func(t *testing.T, w *world) *node {
				n := w.node(2)
				write(t, n)
				return n
			},
			end: workflow.Unchanged, want: "cp-1 voter",
		},
		"NoAPI": {
			reason: "the manifest names the other members",
			set:    func(t *testing.T, w *world) *node { return joined(t, w, 3) },
			task:   func(t *member.RemoveTask) { t.API = nil },
			end:    workflow.Finished, want: "cp-1 voter, cp-3 voter",
		},
		"ForcedLast": {
			reason: "the last member cannot be taken out; --force goes on without",
			set:    alone,
			task:   func(t *member.RemoveTask) { t.Force = true },
			end:    workflow.Finished, want: "cp-1 voter", tells: "--force: cp-1 holds the only voting member",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				n := c.set(t, w)
				task := n.removeTask()
				if c.task != nil {
					c.task(task)
				}
				o := do(t.Context(), member.RemovePhase(), task)
				if o.err != nil || o.end != c.end || !o.tells(c.tells) {
					t.Errorf("%s: want %s and %q, got %s, %v, %q", c.reason, c.end, c.tells, o.end, o.err, o.told)
				}
				if got := w.members(); got != c.want {
					t.Errorf("%s: members: want %s, got %s", c.reason, c.want, got)
				}
			})
		})
	}
}

// TestRemoveRefused: each is refused, and not with --force.
func TestRemoveRefused(t *testing.T) {
	cases := map[string]struct {
		reason string
		set    func(*testing.T, *world) *node
	}{
		"Last": {"the only node of a laboratory", alone},
		"Quorum": {"one of the other two is dead", func(t *testing.T, w *world) *node {
			n := joined(t, w, 3)
			kill(t, w, "cp-3")
			return n
		}},
		"NoQuorum": {"the other one is dead", func(t *testing.T, w *world) *node {
			n := joined(t, w)
			kill(t, w, "cp-1")
			return n
		}},
		"Unreachable": {"nobody answers", func(t *testing.T, w *world) *node {
			n := joined(t, w)
			kill(t, w, "cp-1")
			kill(t, w, "cp-2")
			return n
		}},
	}
	var text bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		c := cases[name]
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				n := c.set(t, w)
				n.step = func(call string) error {
					if call == "take out" {
						t.Errorf("%s: it takes the member out", c.reason)
					}
					return nil
				}
				o := do(t.Context(), member.RemovePhase(), n.removeTask())
				var fault *faults.Fault
				if !errors.As(o.err, &fault) || fault.Code() != faults.CodeUnsafe ||
					!strings.Contains(strings.Join(fault.Fixes.Texts(), "\n"), "--force") {
					t.Fatalf("%s: want a refusal that names --force, got %v", c.reason, o.err)
				}
				explain(&text, name, o.err)
				task := n.removeTask()
				task.Force = true
				if o := do(t.Context(), member.RemovePhase(), task); o.err != nil || o.end != workflow.Finished || !o.tells("--force: ") {
					t.Errorf("%s: with --force: %s, %v, %q", c.reason, o.end, o.err, o.told)
				}
			})
		})
	}
	goldentest.Check(t, "remove-refusals.golden", text.Bytes())
}

// TestRemoveKilled: a reset that ends at any call is finished by the next.
func TestRemoveKilled(t *testing.T) {
	for at := 1; ; at++ {
		reached := false
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			n := joined(t, w, 3)
			count := 0
			n.after = func(string) error {
				if count++; count >= at {
					reached = true
					return errKilled
				}
				return nil
			}
			do(t.Context(), member.RemovePhase(), n.removeTask())
			n.after = func(string) error { return nil }
			if o := do(t.Context(), member.RemovePhase(), n.removeTask()); o.err != nil {
				t.Errorf("killed after call %d: %v", at, o.err)
			}
			if got, want := w.members(), "cp-1 voter, cp-3 voter"; got != want {
				t.Errorf("killed after call %d: members: want %s, got %s", at, want, got)
			}
		})
		if !reached {
			break
		}
	}
}

// TestLeave: the API server of this node ends before its member is removed, and only then.
func TestLeave(t *testing.T) {
	for _, c := range []struct {
		reason string
		others []int
		end    workflow.Kind
		left   int
	}{{"two members stay", []int{3}, workflow.Finished, 1}, {"the removal is refused", nil, workflow.Failed, 0}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			n := joined(t, w, c.others...)
			if c.others == nil {
				kill(t, w, "cp-1")
			}
			task, left := n.removeTask(), 0
			task.Leave = func(ctx context.Context) error {
				left++
				if members, err := w.etcd.Members(ctx); err != nil || len(members) != 3 {
					t.Errorf("%s: the member is removed already: %v, %v", c.reason, members, err)
				}
				return nil
			}
			var last workflow.Kind
			_ = workflow.Run(t.Context(), []workflow.Phase[member.RemoveTask]{member.RemovePhase()}, task, workflow.Options{Notify: func(e workflow.Event) { last = e.Kind }})
			if last != c.end || left != c.left {
				t.Errorf("%s: %s, %d times", c.reason, last, left)
			}
		})
	}
}
