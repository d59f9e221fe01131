package cluster_test

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// operation is an edit of the file or an accident, and the commands that follow it.
type operation struct {
	name     string
	prepare  func(*operator)
	commands []string
	// onlyFirst is for further edits. As the second operation, one edit stands for all.
	onlyFirst bool
}

func operations() []operation {
	apply, nothing := []string{"apply"}, func(*operator) {}
	wipe := func(names ...string) func(*operator) {
		return func(o *operator) {
			for _, name := range names {
				o.wipe(name)
			}
		}
	}
	return []operation{
		{"Upgrade", func(o *operator) { o.edit("v1.36.5", "v1.37.1") }, apply, true},
		{"Move", func(o *operator) { o.renumber("cp-2", "worker-1") }, apply, true},
		{"Endpoint", func(o *operator) { o.edit("Endpoint: 10.0.0.100", "Endpoint: api.example.com") }, apply, true},
		{"Encrypt", func(o *operator) { o.set("HighAvailability", "secretsEncryption: true") }, apply, true},
		{"AddWorker", func(o *operator) { o.add("worker-2", "worker") }, apply, true},
		{"Flag", func(o *operator) { o.edit("77h", "177h") }, apply, false},
		{"Import", nothing, []string{"import", "apply"}, false},
		{"Renew", nothing, []string{"renew"}, false},
		{"RotateCA", nothing, []string{"rotate-ca all", "rotate-ca --finish"}, false},
		{"Reboot", nothing, []string{"reboot"}, false},
		{"Repair", func(o *operator) { o.damage("cp-1", lostFile("/etc/unit", nodeinfo.Write)) }, []string{"repair"}, false},
		{"Recover", wipe("cp-2", "cp-3"), []string{"recover"}, false},
		{"Restore", wipe("cp-1", "cp-2", "cp-3"), []string{"recover --snapshot"}, false},
		{"ResetAndCreate", nothing, []string{"reset", "apply"}, false},
	}
}

// operator has a cluster of three control planes and a snapshot of it, and otherwise knows only what hactl says.
type operator struct {
	*site
	snapshot string
	log      []string
	// rest are the commands that the first operation has not finished.
	rest []string
}

func withOperator(t *testing.T, test func(*operator)) {
	simulate(t, "stacked", func(s *site) {
		o := &operator{site: s, snapshot: filepath.Join(s.dir, "saved")}
		s.in.NoSnapshot, s.Names["api.example.com"] = true, "10.0.0.100"
		s.edit("v1.37.1", "v1.36.5\napiServer: {extraArgs: [{name: event-ttl, value: 77h}]}")
		s.apply().exits(0)
		s.saveSnapshot(o.snapshot).exits(0)
		test(o)
	})
}

func (o *operator) try(command string) (seen outcome) {
	switch command {
	case "apply":
		seen = o.apply()
	case "import":
		r, err := cluster.Import(o.Context(), o.input().Access, "10.0.0.11", cluster.SSHOptions{})
		if seen = o.saw(r, err); err == nil {
			o.file = r.Config
		}
	case "renew":
		seen = o.saw(cluster.Renew(o.Context(), o.input(), "all"))
	case "rotate-ca all":
		seen = o.rotateCA(allKeys)
	case "rotate-ca", "rotate-ca --finish":
		seen = o.rotateCA(certs.RotateInput{Finish: command != "rotate-ca"})
	case "reboot":
		seen = o.reboot(cluster.RebootOptions{BootedBefore: time.Now()})
	case "repair":
		seen = o.repair()
	case "recover":
		seen = o.recover(cluster.Snapshot{})
	case "recover --snapshot":
		seen = o.recover(withPassphrase(o.snapshot, passphrase))
	case "apply --lost worker-1":
		o.in.Lost = []string{"worker-1"}
		seen, o.in.Lost = o.apply(), nil
	case "reset":
		seen = o.reset()
	}
	o.log = append(o.log, fmt.Sprintf("# %s: exit code %d after %d changes\n%s", command, seen.code, len(o.Changes), seen.text))
	return seen
}

// advisedCommand leaves out reset, which no advice may need.
var advisedCommand = regexp.MustCompile(`hactl cluster (apply --lost worker-1|apply|renew|rotate-ca --finish|rotate-ca|reboot|repair|recover --snapshot|recover)`)

var advisedOnHost = regexp.MustCompile(`hactl cluster ssh (\S+) -- hactl (node resume|reset --force)`)

func (o *operator) onHost(host, command string) {
	conn, err := o.input().Access.Dialer.Dial(o.Context(), o.Machines[host].Addresses[0])
	noError(o, err)
	defer conn.Close()
	argv := append([]string{nodeinfo.InstallPath, "--output=json"}, strings.Fields(command)...)
	code, err := conn.Run(o.Context(), remote.Command{Argv: argv, Stdout: io.Discard})
	noError(o, err)
	equal(o, "the exit code of "+command, 0, code)
}

// achieves requires that a command succeeds, or changes nothing and names one after which it succeeds. Waiting lists
// the commands whose advice has led to this one.
func (o *operator) achieves(command string, waiting ...string) {
	waiting = append(waiting, command)
	for range 3 {
		seen := o.try(command)
		if seen.code == 0 {
			return
		}
		if len(o.Changes) == 0 && o.follows(seen.text) {
			continue
		}
		advice := slices.DeleteFunc(advisedCommand.FindAllStringSubmatch(seen.text, -1), func(m []string) bool { return slices.Contains(waiting, m[1]) })
		// A rescue does what it can, and names the hosts that it has left alone.
		rescues := command == "repair" || strings.Contains(seen.text, "is left alone")
		if len(advice) == 0 || len(o.Changes) > 0 && !rescues {
			break
		}
		if first := advisedOnHost.FindStringSubmatch(seen.text); first != nil {
			o.onHost(first[1], first[2])
		}
		o.achieves(advice[0][1], waiting...)
		if strings.HasPrefix(command, "recover") && o.MayFail() >= 0 { // nothing is left to recover
			return
		}
	}
	o.Fatalf("%s does not succeed:\n%s", command, strings.Join(o.log, "\n"))
}

// follows takes the advice that needs no other command, and reports whether there was any.
func (o *operator) follows(text string) bool {
	switch {
	case strings.Contains(text, "set controlPlaneEndpoint: 10.0.0.100"):
		o.edit("Endpoint: api.example.com", "Endpoint: 10.0.0.100")
	case strings.Contains(text, "--allow-outage") && len(o.Members) < 3:
		o.in.AllowOutage = true
	default:
		return false
	}
	return true
}

// marks returns what shows that something is unfinished.
func (o *operator) marks() []string {
	found := map[string]bool{"tokens": len(o.Tokens) > 0, "fewer-members": len(o.Members) < strings.Count(o.file, "role: control-plane"), "key-change": o.ChangesKeys()}
	for _, m := range o.Machines {
		for file := range m.Disk {
			if item, _ := state.Find(state.File, file); item.Marks != "" && strings.Contains(o.file, m.Hostname) {
				found[string(item.Marks)] = true
			}
		}
	}
	for _, n := range o.Nodes {
		found["cordon"], found["rollout"] = found["cordon"] || n.Drained, found["rollout"] || n.Outdated
	}
	maps.DeleteFunc(found, func(_ string, is bool) bool { return !is })
	return slices.Sorted(maps.Keys(found))
}

// begins runs an operation until it has left exactly the marks killAt, where the operator's machine is lost; nil lets it
// end. It returns each set of marks on the way, by their names.
func (o *operator) begins(op operation, killAt []string) map[string][]string {
	sets := map[string][]string{"": nil}
	o.After = func(string) {
		marks := o.marks()
		sets[strings.Join(marks, "+")] = marks
		if killAt != nil && slices.Equal(marks, killAt) {
			o.powerOffOperator()
		}
	}
	op.prepare(o)
	for o.rest = op.commands; len(o.rest) > 0; o.rest = o.rest[1:] {
		seen := o.try(o.rest[0])
		if o.operator.Offline {
			break
		}
		seen.exits(0)
	}
	time.Sleep(5 * time.Minute)
	o.After, o.log = nil, nil
	return sets
}

// TestPairs runs each command of hactl cluster after each operation, which has ended or was killed. The node commands
// are imitations here. The real ones meet in the test of this name in package app.
func TestPairs(t *testing.T) {
	all, seen, pairs, drawn := operations(), map[string]bool{}, 0, rand.New(rand.NewPCG(1, 0))
	for _, first := range all {
		if testing.Short() && drawn.IntN(3) > 0 {
			continue
		}
		var kills map[string][]string
		withOperator(t, func(o *operator) { kills = o.begins(first, nil) })
		for _, name := range slices.Sorted(maps.Keys(kills)) {
			for _, mark := range kills[name] {
				seen[mark] = true
			}
			for _, second := range all {
				if second.onlyFirst || testing.Short() && drawn.IntN(12) > 0 {
					continue
				}
				pairs++
				t.Run(first.name+"-"+cmp.Or(name, "ended")+"/"+second.name, func(t *testing.T) {
					t.Parallel()
					withOperator(t, func(o *operator) {
						o.begins(first, kills[name])
						o.completes(second)
					})
				})
			}
		}
	}
	t.Log(pairs, "pairs")
	for _, op := range []state.Op{state.Move, state.Check, state.ClusterRecovery} {
		if !seen[string(op)] && !testing.Short() {
			t.Errorf("no operation leaves the mark of %s", op)
		}
	}
}

// completes runs an operation, and requires that nothing is unfinished after the next apply.
func (o *operator) completes(op operation) {
	// Whatever a command does to a cluster that is lost or half removed, the interrupted ones must still succeed.
	if isGone := o.MayFail() < 0 || slices.Contains(o.rest, "reset"); isGone {
		if o.try(op.commands[0]).code == 0 && o.rest[0] != "reset" {
			o.rest = nil
		}
		op = operation{prepare: func(*operator) {}, commands: o.rest}
	}
	op.prepare(o)
	for _, command := range append(slices.Clone(op.commands), "apply") {
		o.achieves(command)
	}
	if o.ChangesKeys() { // a CA rotation waits for the operator, however long that takes
		o.achieves("rotate-ca --finish")
	}
	if note := advisedOnHost.FindStringSubmatch(o.plan().text); note != nil {
		o.onHost(note[1], note[2])
	}
	if marks := o.marks(); len(marks) > 0 {
		o.Fatalf("%q are left:\n%s", marks, strings.Join(o.log, "\n"))
	}
	o.plan().exits(0, "Nothing to do.")
}

func TestRepairLeadsToTheRecovery(t *testing.T) {
	withOperator(t, func(o *operator) {
		o.wipe("cp-2")
		o.wipe("cp-3")
		o.repair().exits(1, "hactl cluster recover\n").lacks("hactl cluster apply").unchanged()
		o.wipe("cp-1")
		o.repair().exits(1, "hactl cluster recover --snapshot").lacks("hactl cluster apply").unchanged()
	})
}
