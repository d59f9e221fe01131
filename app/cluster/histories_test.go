package cluster_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// dataset is what an operator has chosen: the data of an etcd cluster, with all writes that it has acknowledged.
type dataset struct {
	// id is "" until the snapshot is restored.
	id, data string
	// snapshot is the file that it comes from. Run tells the command that has restored that from later ones.
	snapshot, run string
}

// chronicle is a cluster with a history, and a model of it. The model knows only the simulated disks, the writes that
// were acknowledged, and the command lines that the operator has read and typed.
type chronicle struct {
	*site
	// random draws the events, and podRandom the moves of pods between them.
	random, podRandom *rand.Rand
	// members are the hosts of etcd, and snapshots has the data in each file.
	members   []string
	snapshots map[string]string
	// chosen has more than one entry after a command that was ended before it stopped anything.
	chosen []dataset
	// beforeGoingBack is the ID of the cluster that a rollback resumes.
	beforeGoingBack string
	// sleeper is a run whose machine sleeps, or nil. fellAsleep tells of the next one.
	sleeper    *backgroundRun
	fellAsleep chan struct{}
	serial     int
	log        []string
}

func (c *chronicle) failf(format string, args ...any) {
	c.Helper()
	c.Fatalf("%s\nafter:\n%s", fmt.Sprintf(format, args...), strings.Join(c.log, "\n"))
}

func (c *chronicle) notef(format string, args ...any) {
	c.log = append(c.log, fmt.Sprintf(format, args...))
}

func pick[T any](random *rand.Rand, list []T) T { return list[random.IntN(len(list))] }

func (c *chronicle) membersThat(holds func(*clustertest.Machine) bool) []string {
	return slices.DeleteFunc(slices.Clone(c.members), func(name string) bool { return !holds(c.Machines[name]) })
}

func runOf(m *clustertest.Machine) string { return began.FindString(m.Disk[history.RecoveryFile]) }

func isOff(m *clustertest.Machine) bool { return m.Off }

func hasWholeData(m *clustertest.Machine) bool { return !m.Off && m.Etcd.HasData && !m.IsHalfMade() }

// write lets a client write through each member. A side that was given up acknowledges that, too.
func (c *chronicle) write() {
	for _, name := range c.members {
		c.serial++
		text := fmt.Sprint(" w", c.serial)
		if !c.Write(name, text) {
			continue
		}
		for i, d := range c.chosen {
			if d.id == c.Machines[name].Etcd.ClusterID {
				c.chosen[i].data += text
			}
		}
	}
}

// movePod gives one of two pods to any node that works.
func (c *chronicle) movePod() {
	name := pick(c.podRandom, []string{"shop/db-0", "shop/db-1"})
	node := pick(c.podRandom, slices.Sorted(maps.Keys(c.Machines)))
	if c.PlacePod(name, node) {
		c.notef("%s moves to %s", name, node)
	}
}

func (c *chronicle) saveSnapshot() {
	file := c.writeLocal(fmt.Sprint("snapshot-", len(c.snapshots)), c.Snapshot(passphrase+"\n"))
	c.snapshots[file] = c.Data
	c.notef("a snapshot: %s", file)
}

// commandLine is what hactl cluster recover is given.
type commandLine struct {
	lost               []string
	snapshot           string
	replaces, rollback bool
}

var recoverLine = regexp.MustCompile(`hactl cluster recover((?: --(?:lost|snapshot|passphrase-file) \S+| --allow-data-loss| --rollback)*)`)

// offers returns the recoveries that a text names, apart from those that bring saved data back.
func (c *chronicle) offers(text string) (list []commandLine) {
	for _, m := range recoverLine.FindAllStringSubmatch(text, -1) {
		words := strings.Fields(m[1])
		line := commandLine{replaces: slices.Contains(words, "--allow-data-loss"), rollback: slices.Contains(words, "--rollback")}
		if i := slices.Index(words, "--lost"); i >= 0 {
			line.lost = strings.Split(words[i+1], ",")
		}
		if i := slices.Index(words, "--snapshot"); i >= 0 {
			line.snapshot = strings.Replace(words[i+1], "FILE", filepath.Join(c.dir, "snapshot-0"), 1)
		}
		if !strings.HasPrefix(line.snapshot, "before-recovery-") {
			list = append(list, line)
		}
	}
	return list
}

// latestData returns, by cluster, the most that one of its members has which answers and is not lost.
func (c *chronicle) latestData(lost []string) map[string]string {
	sides := map[string]string{}
	for _, name := range c.membersThat(hasWholeData) {
		id := c.Machines[name].Etcd.ClusterID
		if !slices.Contains(lost, name) && len(c.DataOf(name)) >= len(sides[id]) {
			sides[id] = c.DataOf(name)
		}
	}
	return sides
}

// keeps returns the data that a command asks for: none if it leaves the choice open, and several if it may mean either.
func (c *chronicle) keeps(line commandLine) []dataset {
	sides := c.latestData(line.lost)
	hasEnded := false
	for _, name := range c.membersThat(hasWholeData) {
		m := c.Machines[name]
		hasLeftRun := func(d dataset) bool { return d.id == m.Etcd.ClusterID && d.snapshot != "" && d.run != runOf(m) }
		hasEnded = hasEnded || slices.ContainsFunc(c.chosen, hasLeftRun)
	}
	there := slices.DeleteFunc(slices.Clone(c.chosen), func(d dataset) bool { return sides[d.id] == "" })
	switch {
	case line.rollback:
		return []dataset{{id: c.beforeGoingBack, data: sides[c.beforeGoingBack]}}
	case line.snapshot != "":
		i := slices.IndexFunc(there, func(d dataset) bool { return d.snapshot == line.snapshot })
		if i >= 0 && !(hasEnded && line.replaces) {
			return there[i : i+1]
		}
		return []dataset{{data: c.snapshots[line.snapshot], snapshot: line.snapshot}}
	case len(there) == 0 && len(sides) == 1:
		id := slices.Collect(maps.Keys(sides))[0]
		return []dataset{{id: id, data: sides[id]}}
	}
	return there
}

var errInjected = errors.New("an injected failure")

// onlyAsks matches the exchanges that change nothing.
var onlyAsks = regexp.MustCompile(`uname|getent|^cat |facts|status|^kubectl get|config print|^crictl|node hold|node remember|echo kept|hactl-uploads|last-run`)

// mishap lets the nth exchange that changes something fail, or be the last one of the operator's machine.
func (c *chronicle) mishap(n int) string {
	kind := pick(c.random, []string{"fails", "is killed", "outlives the operator", "ends halfway", "sleeps", "naps"})
	isDue := func(exchange string) bool {
		if onlyAsks.MatchString(exchange) {
			return false
		}
		n--
		return n == 0
	}
	hinder := func(exchange string) error {
		switch {
		case !isDue(exchange):
		case kind == "fails":
			return errInjected
		case kind == "sleeps":
			c.operator.Sleep()
			c.fellAsleep <- struct{}{}
		case kind == "naps":
			c.nap(c.random.IntN(2) == 0)
		default:
			c.powerOffOperator()
		}
		return nil
	}
	switch kind {
	case "ends halfway":
		n = n%4 + 1
		c.Halfway = func(*clustertest.Machine, string) error {
			if isDue("") {
				return errInjected
			}
			return nil
		}
	case "outlives the operator":
		c.Before = func(_ *clustertest.Machine, line string) error { return hinder(line) }
	default:
		for _, m := range c.Machines {
			m.Hinder = hinder
		}
	}
	return fmt.Sprint("step ", n, " ", kind)
}

func (c *chronicle) endMishap() {
	time.Sleep(10 * time.Minute) // commands that have lost their connection end
	// A run that sleeps has not ended, so only the lock puts its last exchanges before what the test does next.
	c.Meanwhile(func() {
		c.Before, c.Halfway, c.After = nil, nil, nil
		for _, m := range c.Machines {
			m.Hinder = nil
		}
	})
}

var stopsOrStarts = regexp.MustCompile(`hactl (node stop|node resume|recover --yes|reset|join|etcd join)`)

// recover runs a command, lets the model follow it, and judges its exit code.
func (c *chronicle) recover(line commandLine, withMishap bool) outcome {
	c.Helper()
	wanted := c.keeps(line)
	before := c.chosen[0].id
	c.in.Lost, c.in.AllowDataLoss, c.in.Rollback = line.lost, line.replaces, line.rollback
	var from cluster.Snapshot
	if line.snapshot != "" {
		from = withPassphrase(line.snapshot, passphrase)
		from.KeyFile = "passphrase"
	}
	mishap := ""
	if withMishap {
		mishap = c.mishap(1 + c.random.IntN(pick(c.random, []int{8, 16, 40})))
	}
	survivors := c.latestData(line.lost)
	c.After = func(change string) {
		host, command, _ := strings.Cut(change, ": ")
		if line.snapshot != "" && strings.HasPrefix(command, "hactl node stop") {
			c.StartedTwice() // nodes may turn to the side of a split that stops last
		}
		if m := c.Machines[host]; strings.HasPrefix(command, "hactl recover --yes") && hasWholeData(m) && !m.Etcd.Recovering {
			for i := range wanted {
				data, hasSurvivor := survivors[wanted[i].id]
				if hasSurvivor && !strings.Contains(command, "--snapshot") && strings.HasPrefix(wanted[i].data, data) {
					wanted[i].data = data // what only the lost members had is gone
				}
				wanted[i].id = m.Etcd.ClusterID
				wanted[i].run = runOf(m)
			}
		}
	}
	c.StartedTwice() // a split has run pods twice by itself
	earlier := c.sleeper
	seen := c.recoverUntilAsleep(from)
	c.endMishap()
	startedTwice := c.StartedTwice()
	c.in.Lost, c.in.AllowDataLoss, c.in.Rollback = nil, false, false
	c.notef("# recover %+v; %s: exit code %d\n%s\n%s", line, mishap, seen.code, strings.Join(c.Changes, "\n"), seen.text)

	hasBegun := slices.ContainsFunc(c.Changes, stopsOrStarts.MatchString)
	switch {
	case len(startedTwice) > 0 && !strings.Contains(seen.text, "may have run twice"):
		c.failf("the recovery runs pods twice: %q", startedTwice)
	case seen.code == faults.CodeUnsafe && hasBegun:
		c.failf("a refusal has changed something")
	case len(wanted) == 0 && (hasBegun || seen.code == 0):
		c.failf("hactl has chosen between sides")
	case hasBegun || seen.code == 0:
		c.chosen = wanted
	case len(c.promised) > 0:
		c.chosen = append(c.chosen, wanted...)
	}
	if line.replaces && before != "" && len(c.promised) > 0 && c.chosen[len(c.chosen)-1].id == "" {
		c.beforeGoingBack = before
	}
	if seen.code == 0 {
		c.checkDone()
	}
	c.wakeIfOvertaken(earlier)
	return seen
}

// checkDone requires the chosen data on every node that answers.
func (c *chronicle) checkDone() {
	c.Helper()
	if i := slices.IndexFunc(c.chosen, func(d dataset) bool { return d.data == c.Data }); i >= 0 {
		c.chosen = c.chosen[i : i+1]
	}
	for _, name := range c.members {
		if m := c.Machines[name]; !m.Off && (c.DataOf(name) != c.chosen[0].data || !c.Members[name]) {
			c.failf("done, but %s has %q instead of %q, or is no member", name, c.DataOf(name), c.chosen[0].data)
		}
	}
	for name, m := range c.Machines {
		isNode := m.Role == nodeinfo.Worker || m.Role == nodeinfo.ControlPlane
		switch {
		case m.Off:
		case m.ResumePending || m.IsHalfMade():
			c.failf("done, but %s is not in service", name)
		case isNode && c.Nodes[name] == nil:
			c.failf("done, but %s has no Node", name)
		case m.Remembers != clustertest.Memories{} && !c.wasMissed(name):
			c.failf("done, but %s remembers %+v", name, m.Remembers)
		}
	}
}

// wasMissed reports whether an earlier run has named the command that reconnects a node, or was killed before it could.
func (c *chronicle) wasMissed(node string) bool {
	return slices.ContainsFunc(c.log, func(entry string) bool {
		return strings.Contains(entry, "to reconnect it: hactl cluster ssh "+node)
	})
}

// checkFirstAdvice judges what each command says now, and returns the recoveries that status offers.
func (c *chronicle) checkFirstAdvice() []commandLine {
	c.Helper()
	status := c.diagnose()
	c.notef("# status: exit code %d\n%s", status.code, status.text)
	offers := c.offers(status.text)
	isThere := func(d dataset) bool {
		return len(c.membersThat(func(m *clustertest.Machine) bool { return hasWholeData(m) && m.Etcd.ClusterID == d.id })) > 0
	}
	countsMembers := strings.Contains(status.text, "no side has most of the original members")
	if len(offers) > 0 && !countsMembers && !slices.ContainsFunc(c.chosen, func(d dataset) bool { return !isThere(d) }) {
		advised := c.keeps(offers[0])
		if len(advised) == 0 || !slices.ContainsFunc(c.chosen, func(d dataset) bool { return d.data == advised[0].data }) {
			c.failf("the first advice keeps %+v, but the operator has chosen %+v", advised, c.chosen)
		}
	}
	awaitsRecovery := func(m *clustertest.Machine) bool {
		wasRemoved := !c.Members[m.Hostname] && m.Etcd.ClusterID == c.chosen[0].id // while it was lost
		return hasWholeData(m) && m.ResumePending && !wasRemoved
	}
	if stopped := c.membersThat(awaitsRecovery); len(stopped) > 0 && len(offers) == 0 {
		c.failf("status names no recovery, although one has stopped %q", stopped)
	}
	if len(offers) == 0 { // hactl cannot know of a side that has come and gone between two commands
		for _, m := range c.Machines {
			m.Remembers = clustertest.Memories{}
		}
	}
	if !strings.Contains(status.text, "is not finished\n") || len(c.membersThat(isOff)) > 0 {
		return offers
	}
	others := map[string]func() outcome{"apply": c.apply, "repair": c.repair, "reboot": func() outcome {
		return c.reboot(cluster.RebootOptions{BootedBefore: time.Now()})
	}}
	name := pick(c.random, slices.Sorted(maps.Keys(others)))
	seen := others[name]()
	if named := c.offers(seen.text); seen.code != faults.CodeUnsafe || len(c.Changes) > 0 || fmt.Sprint(named) != fmt.Sprint(offers) {
		c.failf("%s does not lead with the recovery: exit code %d after %q\n%s", name, seen.code, c.Changes, seen.text)
	}
	return offers
}

// happen draws the next event.
func (c *chronicle) happen(offers []commandLine) {
	off, on := c.membersThat(isOff), c.membersThat(func(m *clustertest.Machine) bool { return !m.Off })
	isHealthy := len(offers) == 0 && len(off) == 0 && c.MayFail() == (len(c.members)-1)/2 && len(c.Members) == len(c.members)
	isStacked := c.Machines[c.members[0]].Hostname == "cp-1"
	withMishap := c.random.IntN(3) > 0
	snapshot := pick(c.random, slices.Sorted(maps.Keys(c.snapshots)))
	switch event := c.random.IntN(12); {
	case event < 3 && len(offers) > 0:
		line := pick(c.random, offers)
		if seen := c.recover(line, withMishap); !withMishap && seen.code != 0 {
			c.failf("a printed fix does not work")
		}
	case event < 3 && len(off) > 0:
		c.recover(commandLine{lost: off}, withMishap)
	case event < 5 && len(on) > 1:
		for range 1 + c.random.IntN(len(on)-1) {
			name := pick(c.random, on)
			c.Machines[name].Off = true
			c.notef("%s is lost", name)
		}
	case event < 8 && len(off) > 0:
		for range len(off) {
			name := pick(c.random, off)
			c.PowerOn(name)
			c.notef("%s returns", name)
		}
	case event == 5 && isHealthy:
		c.saveSnapshot()
		c.add(fmt.Sprint("worker-", 1+len(c.snapshots)), "worker")
		c.notef("a worker joins: %s", c.apply().exits(0).text)
	case event == 6 && isHealthy && len(c.members) > 1:
		name := pick(c.random, c.members)
		c.RestoreByHand(name)
		c.notef("%s is restored by hand", name)
	case event < 8:
		name := pick(c.random, on)
		c.PowerOn(name)
		c.notef("%s reboots", name)
	case event == 8 && isStacked:
		for _, name := range on {
			c.wipe(name)
		}
		c.notef("%q are reinstalled", on)
		c.recover(commandLine{lost: off, snapshot: snapshot}, withMishap)
	case event == 9:
		c.recover(commandLine{lost: off, rollback: true}, withMishap)
	default:
		c.recover(commandLine{lost: off, snapshot: snapshot, replaces: true}, withMishap)
	}
}

var (
	otherAdvice = regexp.MustCompile(`hactl cluster (repair|apply)`)
	resetAdvice = regexp.MustCompile(`hactl cluster ssh (\S+) -- hactl reset --force\n *fix +and then: hactl cluster apply\n`)
)

// findWayOut brings all hosts back, and follows the first advice until nothing needs attention.
func (c *chronicle) findWayOut() {
	for _, name := range c.membersThat(isOff) {
		c.PowerOn(name)
	}
	c.notef("all hosts are back")
	var last outcome
	for range 8 {
		offers := c.checkFirstAdvice()
		if len(offers) == 0 && last.code != 0 {
			offers = c.offers(last.text)
		}
		if len(offers) == 0 && len(c.membersThat(hasWholeData)) == 0 { // no host shows that there was a cluster
			offers = c.offers("hactl cluster recover --snapshot FILE")
		}
		status := c.diagnose()
		switch next := otherAdvice.FindString(status.text); {
		case status.code == 0:
			return
		case len(offers) > 0:
			last = c.recover(offers[0], false)
			continue
		case resetAdvice.MatchString(last.text):
			c.wipe(resetAdvice.FindStringSubmatch(last.text)[1])
			last = c.apply()
		case strings.HasSuffix(next, "apply") && last.code == 0:
			last = c.apply()
		default:
			last = c.repair()
		}
		c.notef("# other advice: exit code %d\n%s", last.code, last.text)
	}
	c.failf("hactl prints no way out")
}

// topologies make the file of each kind of cluster, and return the hosts of its data.
var topologies = []struct {
	example string
	members func(*site) []string
}{
	{"stacked", func(*site) []string { return []string{"cp-1", "cp-2", "cp-3"} }},
	{"external-etcd", func(*site) []string { return []string{"etcd-1", "etcd-2", "etcd-3"} }},
	{"stacked", func(s *site) []string {
		s.add("cp-4", "control-plane")
		s.add("cp-5", "control-plane")
		return []string{"cp-1", "cp-2", "cp-3", "cp-4", "cp-5"}
	}},
	{"stacked", func(*site) []string { return []string{"cp-1", "cp-2", "cp-3"} }},
	{"single", func(*site) []string { return []string{"cp-1"} }},
	{"single", func(s *site) []string {
		s.file += "---\n{apiVersion: hactl.io/v1alpha1, kind: HighAvailability, datastore: {type: sqlite}}\n"
		return []string{"cp-1"}
	}},
}

// TestHistoriesOfRecoveries draws writes, lost and returning hosts, and recoveries of each kind that fail, are killed,
// or pause while another one runs, at any step. HACTL_HISTORIES sets how many.
func TestHistoriesOfRecoveries(t *testing.T) {
	histories := 150
	if testing.Short() {
		histories = 24
	}
	if n, err := strconv.Atoi(os.Getenv("HACTL_HISTORIES")); err == nil {
		histories = n
	}
	for seed := range histories {
		topology := topologies[seed%len(topologies)]
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, topology.example, func(s *site) {
				c := &chronicle{site: s, random: rand.New(rand.NewPCG(uint64(seed), 0)), snapshots: map[string]string{}}
				c.fellAsleep = make(chan struct{}, 1)
				defer func() { c.switchOff(c.sleeper) }()
				c.podRandom = rand.New(rand.NewPCG(uint64(seed), 1))
				c.members = topology.members(s)
				s.apply().exits(0)
				c.chosen = []dataset{{id: s.Machines[c.members[0]].Etcd.ClusterID}}
				c.write()
				c.movePod()
				c.saveSnapshot()
				var offers []commandLine
				for range 9 {
					c.write()
					c.movePod()
					c.happen(offers)
					c.write()
					offers = c.checkFirstAdvice()
				}
				c.findWayOut()
				s.Calls = nil // other tests check these command lines
			})
		})
	}
}
