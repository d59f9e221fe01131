package app_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/nodefiles"
	"github.com/hactl/hactl/phases/shared/staticpods"
)

// operation is what a user does. Its first command may be prepared, as by a damage.
type operation struct {
	name    string
	prepare func(*pairWorld)
	lines   []string
	// fails says that the command must roll back, and undo that the file which it has failed with is corrected.
	fails bool
	undo  string
	// leavesTraces says that the node has further files afterwards. Otherwise its end is no new start.
	leavesTraces bool
}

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

const (
	schedulerFile = "/etc/kubernetes/manifests/kube-scheduler.yaml"
	typoLine      = "    - --" + broken + "\n"
)

func operations() []operation {
	damage := func(file, content string) func(*pairWorld) {
		return func(w *pairWorld) {
			w.File(file, content, 0o600)
			if w.kubeletRuns() {
				w.boot()
			}
		}
	}
	typo := func(w *pairWorld) {
		w.File(schedulerFile, strings.Replace(string(w.file(schedulerFile)), "- kube-scheduler\n", "- kube-scheduler\n"+typoLine, 1), 0o600)
		time.Sleep(5 * time.Second)
	}
	move := func(w *pairWorld) {
		w.address = "10.0.0.31"
		if w.kubeletRuns() {
			w.boot()
		}
	}
	one := func(line string) []string { return []string{line} }
	return []operation{
		{name: "Apply", lines: one("hactl apply good"), leavesTraces: true},
		{name: "ApplyBroken", lines: one("hactl apply " + broken), fails: true, undo: "hactl apply corrected", leavesTraces: true},
		{name: "Upgrade", lines: one("hactl upgrade apply"), leavesTraces: true},
		{name: "ReloadServer", lines: one("hactl node reload " + companyCA + " good")},
		{name: "ReloadServerBroken", lines: one("hactl node reload " + companyCA + " " + broken), fails: true},
		{name: "ReloadKubeletBroken", lines: one("hactl node reload " + kubeletDefaults + " " + broken), fails: true},
		{name: "ReloadPod", lines: one("hactl node reload " + ownPod + " good")},
		{name: "Reboot", lines: []string{"hactl node reboot", "hactl node resume"}},
		{name: "Stop", lines: []string{"hactl node stop", "hactl node resume"}},
		{name: "Move", prepare: move, lines: one("hactl node set-address"), leavesTraces: true},
		{name: "Renew", lines: one("hactl certs renew")},
		{name: "RotateCA", lines: one("hactl certs rotate-ca front-proxy-ca"), leavesTraces: true},
		{name: "Encrypt", lines: one("hactl encryption enable"), leavesTraces: true},
		{name: "RepairKey", prepare: damage(pki+"apiserver.key", ""), lines: one("hactl node repair")},
		{name: "RepairKubelet", prepare: damage(kubeletConfig, ""), lines: one("hactl node repair")},
		{name: "RepairTypo", prepare: typo, lines: one("hactl node repair")},
		{name: "ResetAndInit", lines: []string{"hactl reset", "hactl init"}},
	}
}

// onRealNodes names the shard that runs each operation which needs more than this world has: several hosts,
// a database or packages. TestEachMark has their marks.
var onRealNodes = map[state.Op]string{
	state.Recovery: "recovery", state.Restore: "recovery", state.Move: "new-addresses", state.Migration: "migrate-killed",
	state.Update: "file-software", state.BalancerChange: "load-balancers", state.Replacement: "etcd", state.EtcdMove: "etcd-move",
	state.EtcdUpgrade: "etcd-upgrade", state.Check: "check",
}

// start is a moment during or after an operation.
type start struct {
	moment
	name string
	// rest are the commands that the operation has not finished.
	rest []string
	of   operation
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
			name := op.name + "-killed-in-" + strings.Join(slices.Compact(marks), "+")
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
		if op.name == "Upgrade" { // it replaces all manifests, which only the check at its end records again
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

// TestPairs runs each operation after each other one, which has ended, has failed or was killed.
func TestPairs(t *testing.T) {
	datastore, first, seen := startDatastore(t), firstMoment(t), map[state.Op]bool{}
	type pair struct {
		first  start
		second operation
	}
	var pairs []pair
	firsts, drawn := operations(), rand.New(rand.NewPCG(1, 0))
	if testing.Short() {
		drawn.Shuffle(len(firsts), func(i, j int) { firsts[i], firsts[j] = firsts[j], firsts[i] })
		firsts = firsts[:4]
	}
	for _, op := range firsts {
		for _, s := range startsOf(t, datastore, first, op, seen) {
			for _, second := range operations() {
				pairs = append(pairs, pair{s, second})
			}
		}
	}
	// These have their marks in the cluster.
	seen[state.Upgrade], seen[state.Reconfiguration], seen[state.Encryption] = true, true, true
	for _, rule := range state.Rules() {
		if !seen[rule.Op] && onRealNodes[rule.Op] == "" && !testing.Short() {
			t.Errorf("no operation leaves the mark of %s", rule.Op)
		}
	}
	total := len(pairs)
	if testing.Short() {
		drawn.Shuffle(total, func(i, j int) { pairs[i], pairs[j] = pairs[j], pairs[i] })
		pairs = pairs[:8]
	}
	var ran, failed atomic.Int64
	t.Cleanup(func() { t.Logf("%d of %d pairs have run, and %d have failed", ran.Load(), total, failed.Load()) })
	var oneDatastore sync.Mutex
	for _, p := range pairs {
		t.Run(p.first.name+"/"+p.second.name, func(t *testing.T) {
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
				u.does(p.second)
			})
		})
	}
}

// user knows the command that was interrupted, and otherwise only what hactl says.
type user struct {
	*pairWorld
	first start
	log   []string
}

func (u *user) fail(format string, args ...any) {
	u.T.Helper()
	u.T.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(u.log, "\n"))
}

func (u *user) try(line string) *app.Explanation {
	failure, _ := u.run(line)
	if failure == nil {
		u.log = append(u.log, "# "+line)
	} else {
		u.log = append(u.log, "# "+line+"\n"+failure.String())
	}
	return failure
}

func (u *user) does(op operation) {
	if u.first.of.name == "ResetAndInit" && len(u.first.rest) > 0 && op.name != "ResetAndInit" {
		u.findsNoNode(op)
		return
	}
	if op.prepare != nil {
		op.prepare(u.pairWorld)
	}
	for _, line := range op.lines {
		if op.fails {
			u.isRolledBack(line)
		} else {
			u.achieves(line)
		}
	}
	if op.undo != "" {
		u.achieves(op.undo)
	}
	u.finishesAll()
}

// findsNoNode is for a machine that is half removed or half made. Whatever a command does there, the interrupted
// ones must still succeed.
func (u *user) findsNoNode(op operation) {
	if !op.fails {
		u.try(op.lines[0])
	}
	if op.name == "Stop" || op.name == "Reboot" {
		u.try(op.lines[1])
	}
	for _, line := range u.first.rest {
		u.achieves(line)
	}
	u.finishesAll()
}

// settings returns the files that decide how the node works.
func (u *user) settings() map[string]string {
	files := map[string]string{}
	for _, file := range append(nodefiles.Manifests(), kubeletConfig, kubeletDefaults, companyCA, ownPod, pki+"apiserver.crt", pki+"front-proxy-ca.crt") {
		if !u.isBroken(file) {
			files[file] = string(u.file(file))
		}
	}
	return files
}

func (u *user) isRolledBack(line string) {
	before := u.settings()
	if u.try(line) == nil && u.kubeletRuns() {
		u.fail("a command with a broken file has succeeded")
	}
	for file := range before {
		if u.isBroken(file) && u.kubeletRuns() {
			u.fail("%s stays broken", file)
		}
	}
}

var namedCommand = regexp.MustCompile(`hactl [^,;:]+`)

// achieves requires that a command succeeds, if need be after those that it names.
func (u *user) achieves(line string) {
	if !u.pursues(line, 0) {
		u.fail("%s does not succeed", line)
	}
}

func (u *user) pursues(line string, depth int) bool {
	for range 3 {
		before := u.settings()
		failure := u.try(line)
		if failure == nil {
			return true
		}
		for file, content := range before {
			if failure.Code == phases.CodeUnsafe && string(u.file(file)) != content {
				u.fail("%s was refused, but has changed %s", line, file)
			}
		}
		if failure.Reason == nodeinfo.ReasonRebooting {
			u.boot()
		} else if depth > 2 || !u.follows(failure.Fix, line, depth) {
			return false
		}
	}
	return false
}

// follows runs the first fix that has another command than the failed one.
func (u *user) follows(fixes []string, failed string, depth int) bool {
	for _, fix := range fixes {
		// A repair takes no line back once keys or addresses have changed since it has last worked. It names the line.
		if strings.HasPrefix(fix, "correct those lines") && u.isBroken(schedulerFile) {
			u.File(schedulerFile, strings.Replace(string(u.file(schedulerFile)), typoLine, "", 1), 0o600)
			time.Sleep(5 * time.Second)
			return true
		}
		_, named, _ := strings.Cut(fix, ": ") // the words before it may name a command, too
		line := namedCommand.FindString(named)
		if strings.Contains(fix, "run that command again") && len(u.first.rest) > 0 {
			line = u.first.rest[0]
		}
		switch {
		case line == failed, !u.knows(line):
		case len(u.first.rest) > 0 && line == u.first.rest[0] && u.first.of.fails, strings.HasPrefix(line, "hactl node reload"):
			u.try(line) // it ends with a rollback if the file is broken
			return true
		default:
			u.pursues(line, depth+1)
			return true
		}
	}
	return false
}

func (u *user) knows(line string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(u.commands(u.app))), func(prefix string) bool {
		return strings.HasPrefix(line+" ", "hactl "+prefix+" ") && prefix != "reset" && prefix != "apply" || len(u.first.rest) > 0 && line == u.first.rest[0]
	})
}

// finishesAll follows the marks until nothing is unfinished, and requires a node that works.
func (u *user) finishesAll() {
	for round := 0; ; round++ {
		pending := state.Unfinished(u.T.Context(), u.Host, "")
		if len(pending) == 0 {
			break
		}
		if p := pending[0].Fact(); round == 5 || !u.follows([]string{p.Finish.String()}, "", 0) {
			u.fail("this stays unfinished: %+v", p)
		}
	}
	u.achieves("hactl node repair")
	u.boot()
	for _, name := range staticpods.Components() {
		if !u.runs(name) {
			u.fail("after a reboot, %s does not run", name)
		}
	}
}
