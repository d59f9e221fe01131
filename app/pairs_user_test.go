package app_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// user knows the command that was interrupted, and otherwise only what hactl says.
type user struct {
	*pairWorld
	first start
	in    situation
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
	if u.first.of.resets() && len(u.first.rest) > 0 && !op.resets() {
		u.findsNoNode(op)
		return
	}
	if op.needsEndpoint && !u.servesAPI() {
		u.finishesAll()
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
	for _, file := range append(nodefiles.Manifests(), kubeletConfig, kubeletDefaults, companyCA, ownPod, programDir+"runc",
		pki+"apiserver.crt", pki+"front-proxy-ca.crt") {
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
	for file, content := range before {
		if u.isBroken(file) && u.kubeletRuns() {
			u.fail("%s stays broken", file)
		}
		if u.in == monthsLater && strings.Contains(line, file) && string(u.file(file)) != content {
			u.fail("%s has not got back the content that has worked for months", file)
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
		isRecovered := line == "hactl recover" && !u.othersLost.Load() && state.Unfinished(u.T.Context(), u.Host, "").Of(state.Recovery) == nil
		if failure == nil || isRecovered { // by the advice of another command
			return true
		}
		for file, content := range before {
			if failure.Code == faults.CodeUnsafe && string(u.file(file)) != content {
				u.fail("%s was refused, but has changed %s", line, file)
			}
		}
		if failure.Reason == nodeinfo.ReasonRebooting {
			u.boot()
		} else if depth > 2 || !u.follows(failure.Fix.Texts(), line, depth) {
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
		// This command is for another machine, which the world does not have.
		if r := u.roll(); r.learner && strings.Contains(fix, " remove "+etcd.HostOf(r.peer)) {
			u.setRoll(roll{hasOthers: true})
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
			if failure := u.try(line); failure != nil { // it ends with a rollback if the file is broken
				u.goesBack(failure.Fix.Texts())
			}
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
	u.works()
}

// works requires that all runs that the machine is set up for.
func (u *user) works() {
	needs := map[string]bool{}
	switch {
	case u.unit(haproxyUnit).Exists:
		needs["HAProxy"] = u.isActive(haproxyUnit)
	case u.unit(etcdUnit).Exists:
		needs["etcd"] = u.isActive(etcdUnit)
	default:
		needs["runc"] = !u.isBroken(programDir + "runc")
		for _, name := range staticpods.Components() {
			needs[name] = u.runs(name) || name == "etcd" && u.file("/etc/kubernetes/manifests/etcd.yaml") == nil
		}
	}
	needs["the endpoint"] = !u.endpointLost.Load()
	needs["etcd's quorum"] = !u.othersLost.Load()
	needs["the member's vote"] = !u.roll().learner
	for name, works := range needs {
		if !works {
			u.fail("after a reboot, %s is missing or broken", name)
		}
	}
}
