package app_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/internal/state"
)

// addedFiles returns those of a later moment that are neither backups nor files of the user's.
func addedFiles(before, after moment) (files []string) {
	for key, f := range after.stored {
		_, had := before.stored[key]
		file, isFile := strings.CutPrefix(key, "cp-1 ")
		if item, listed := state.Find(state.File, file); isFile && !had && listed && len(f.Data) > 0 && item.Reset != state.Keep {
			files = append(files, file)
		}
	}
	return files
}

// start is a moment during or after an operation.
type start struct {
	moment
	name string
	// rest are the commands that the operation has not finished.
	rest []string
	of   operation
}

// allows leaves out what cannot happen, and the loss of the other members while only they have the data.
func (s start) allows(op operation) bool {
	hasOthers := s.roll.hasOthers && !s.roll.othersLost
	losesData := op.name == "Recover" && (!s.roll.ownsData || s.roll.learner)
	return (hasOthers || !op.needsOthers) && !losesData
}

// stage tells apart those moments under one mark at which a machine would boot differently.
func (w *pairWorld) stage(op operation) (name string) {
	if op.resets() {
		return ""
	}
	if w.file("/etc/kubernetes/manifests/etcd.yaml") == nil && w.file(unitDir+etcdUnit) == nil {
		name += "-without-etcd"
	}
	if w.file(etcdLog) == nil {
		name += "-without-data"
	}
	if w.isBroken(programDir + "runc") {
		name += "-switched"
	}
	return name
}

// startsOf runs an operation once. It returns its end, and a moment for each set of marks on the way: the first at
// which a file of the node has changed under those marks, or else the last.
func startsOf(t *testing.T, datastore string, first moment, op operation, seen map[state.Op]bool) (list []start) {
	synctest.Test(t, func(t *testing.T) {
		w := newPairWorld(t, datastore, first)
		if op.prepare != nil {
			op.prepare(w)
		}
		rest, writes := op.lines, map[string]int{}
		w.afterWrite = func() {
			var marks []string
			for _, p := range state.Unfinished(context.Background(), w.Host, "") {
				seen[p.Op], marks = true, append(marks, string(p.Op))
			}
			name := op.name + "-killed-in-" + strings.Join(slices.Compact(marks), "+") + w.stage(op)
			if writes[name]++; len(marks) == 0 || writes[name] > 2 { // the first write is the mark itself
				return
			}
			list = slices.DeleteFunc(list, func(s start) bool { return s.name == name })
			list = append(list, start{w.now(), name, rest, op})
		}
		for ; len(rest) > 0; rest = rest[1:] {
			if failure, _ := w.run(rest[0]); (failure != nil) != op.fails {
				t.Fatalf("%s: %v", rest[0], failure)
			}
			if len(rest) > 1 {
				list = append(list, start{w.now(), op.name + "-half", rest[1:], op})
			}
		}
		if op.name == "Upgrade" || op.name == "Restore" { // they replace all manifests, which only the check afterwards records
			if _, err := repair.Remember(t.Context(), w.app); err != nil {
				t.Fatal(err)
			}
		}
		if end := w.now(); op.leavesTraces {
			list = append(list, start{end, op.name + "-ended", nil, op})
		} else if left := addedFiles(first, end); len(left) > 0 {
			t.Fatalf("%s leaves %q", op.name, left)
		}
	})
	return list
}

type pair struct {
	first  start
	second operation
	in     situation
}

// pairs returns the pairs of a shape that begin with one of firsts.
func (sh shape) pairs(t *testing.T, datastore string, firsts []operation, seen map[state.Op]bool) (list []pair) {
	created := firstMoment(t, sh.create)
	for _, op := range firsts {
		seconds := sh.own
		if slices.ContainsFunc(sh.own, func(own operation) bool { return own.name == op.name }) {
			seconds = slices.Concat(sh.own, sh.borrowed)
		} else if op.resets() { // the machine no longer has this shape
			continue
		}
		for _, s := range startsOf(t, datastore, created, op, seen) {
			for _, second := range seconds {
				if s.allows(second) {
					list = append(list, pair{first: s, second: second})
				}
			}
		}
	}
	return list
}

// TestPairs runs each operation after each other one, which has ended, has failed or was killed. Some pairs
// run again in other situations.
func TestPairs(t *testing.T) {
	seen := map[state.Op]bool{
		// These have their marks in the cluster.
		state.Upgrade: true, state.Reconfiguration: true, state.Encryption: true,
		// Only hactl cluster leaves these marks. The test of this name in app/cluster requires their drivers.
		state.Move: true, state.Check: true, state.ClusterRecovery: true,
	}
	datastore, drawn := startDatastore(t), rand.New(rand.NewPCG(1, 0))
	for _, sh := range shapes() {
		t.Run(sh.name, func(t *testing.T) {
			if !testing.Short() {
				all := sh.pairs(t, datastore, slices.Concat(sh.own, sh.borrowed), seen)
				runPairs(t, datastore, append(all, inSituations(drawn, all)...))
				return
			}
			size := 1 + len(sh.own)/8
			some := sh.pairs(t, datastore, sample(drawn, sh.own, size), seen)
			runPairs(t, datastore, append(sample(drawn, some, 2*size), sample(drawn, inSituations(drawn, some), 1)...))
		})
	}
	t.Run("Drivers", func(t *testing.T) {
		for _, rule := range state.Rules() {
			if !seen[rule.Op] && !testing.Short() {
				t.Errorf("no operation leaves the mark of %s", rule.Op)
			}
		}
	})
}

func sample[T any](random *rand.Rand, all []T, size int) (list []T) {
	for _, i := range random.Perm(len(all))[:min(size, len(all))] {
		list = append(list, all[i])
	}
	return list
}

func runPairs(t *testing.T, datastore string, pairs []pair) {
	var ran, failed atomic.Int64
	t.Cleanup(func() { t.Logf("%d of %d pairs have run, and %d have failed", ran.Load(), len(pairs), failed.Load()) })
	var oneDatastore sync.Mutex
	for _, p := range pairs {
		t.Run(p.first.name+"/"+p.second.name+string(p.in), func(t *testing.T) {
			t.Parallel()
			ran.Add(1)
			if p.first.of.name == "Encrypt" || p.second.name == "Encrypt" {
				oneDatastore.Lock()
				defer oneDatastore.Unlock()
			}
			t.Cleanup(func() {
				if t.Failed() {
					failed.Add(1)
				}
			})
			synctest.Test(t, func(t *testing.T) {
				u := &user{pairWorld: newPairWorld(t, datastore, p.first.moment), first: p.first}
				u.doesIn(p.in, p.second)
			})
		})
	}
}
