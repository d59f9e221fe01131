package cluster_test

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// lagging is a cluster whose third member has been off since its data was "early".
type lagging struct {
	*site
	members []string
	// early and late are snapshots from before and after that.
	early, late string
	off         time.Time
}

// withLaggingMember runs a test for stacked members and for etcd hosts.
func withLaggingMember(t *testing.T, test func(*lagging)) {
	for example, prefix := range memberPrefixes {
		t.Run(example, func(t *testing.T) {
			simulate(t, example, func(s *site) {
				l := &lagging{site: s, members: []string{prefix + "1", prefix + "2", prefix + "3"}}
				s.apply().exits(0)
				s.Data = "early"
				l.early = s.SnapshotWithHead(passphrase + "\n")
				l.off = time.Now()
				s.powerOff(l.members[2])
				time.Sleep(time.Hour)
				s.Write(l.members[0], " late")
				equal(s, "the member lags", true, s.Lags(l.members[2]))
				l.late = s.SnapshotWithHead(passphrase + "\n")
				test(l)
			})
		})
	}
}

// loseTheOthers leaves only the lagging member, and names the others in --lost.
func (l *lagging) loseTheOthers() {
	l.powerOff(l.members[:2]...)
	l.powerOn(l.members[2])
	l.in.Lost = l.members[:2]
}

func (l *lagging) store(name, content string) {
	l.Machines[l.members[2]].Disk[snapshot.Dir+"/"+name] = content
}

var printedCommand = regexp.MustCompile(`(?m)hactl cluster (recover.*)$`)

func (o outcome) commands() (list []string) {
	for _, m := range printedCommand.FindAllStringSubmatch(o.text, -1) {
		list = append(list, m[1])
	}
	return list
}

// paste runs a printed recovery.
func (s *site) paste(command string) outcome {
	words := strings.Fields(command)
	s.in.Lost = nil
	if i := slices.Index(words, "--lost"); i >= 0 {
		s.in.Lost = strings.Split(words[i+1], ",")
	}
	s.in.AllowDataLoss = slices.Contains(words, "--allow-data-loss")
	var from cluster.Snapshot
	if i := slices.Index(words, "--snapshot"); i >= 0 {
		from = withPassphrase(words[i+1], passphrase)
	}
	return s.recover(from)
}

func TestRecoverySaysWhenItsDataEnds(t *testing.T) {
	withLaggingMember(t, func(l *lagging) {
		l.Machines["worker-1"].Pods = []clustertest.Pod{
			{Namespace: "shop", Name: "old", Created: l.off.Add(-time.Minute)}, {Namespace: "shop", Name: "new", Created: time.Now()},
		}
		l.add("worker-2", "worker")
		l.apply().ran("worker-2: join")
		l.loseTheOthers()
		in := l.input()
		in.Confirm = func(_ context.Context, r *cluster.Result) error {
			ends := "warning: the data of " + l.members[2] + " ends at about " + l.off.UTC().Format(time.RFC3339)
			l.saw(r, nil).exits(0, ends, "any later writes are lost", "register again: worker-2", "lost: 1 pod (shop/new)")
			return nil
		}
		l.saw(cluster.Recover(l.Context(), in, cluster.Snapshot{})).exits(0, "any later writes are lost")
		equal(l, "data", "early", l.Data)
	})
}

func TestNewerSnapshotLeavesTheChoiceToTheOperator(t *testing.T) {
	for name, c := range map[string]struct {
		isNamed bool
		// command is the index of the refusal's command to run, and data is its result.
		command int
		data    string
	}{
		"NamedIsRestored":  {isNamed: true, command: 0, data: "early late"},
		"NamedIsDeclined":  {isNamed: true, command: 1, data: "early"},
		"StoredIsRestored": {command: 0, data: "early late"},
		"StoredIsDeclined": {command: 1, data: "early"},
	} {
		t.Run(name, func(t *testing.T) {
			withLaggingMember(t, func(l *lagging) {
				var from cluster.Snapshot
				if c.isNamed {
					from = withPassphrase(l.writeLocal("named", l.late), passphrase)
				} else {
					l.store("stored", l.late)
				}
				l.loseTheOthers()
				refusal := l.recover(from).exits(5, "a snapshot is newer than the data of "+l.members[2]).lacks("may be newer", "leave out")
				refusal.unchanged()
				l.paste(refusal.commands()[c.command]).exits(0)
				equal(l, "data", c.data, l.DataOf(l.members[2]))
			})
		})
	}
}

func TestOnlyANewerSnapshotOfTheSameHistoryCounts(t *testing.T) {
	dated := func(content string, at time.Time) string {
		return regexp.MustCompile(`"time":"[^"]*"`).ReplaceAllString(content, `"time":"`+at.UTC().Format(time.RFC3339)+`"`)
	}
	for name, c := range map[string]struct {
		store  func(*lagging)
		counts bool
	}{
		"AsOld":             {store: func(l *lagging) { l.store("early", l.early) }},
		"AsOldByALateClock": {store: func(l *lagging) { l.store("early", dated(l.early, time.Now().Add(time.Hour))) }},
		"ByAnEarlyClock":    {store: func(l *lagging) { l.store("late", dated(l.late, l.off.Add(-time.Second))) }, counts: true},
		"GivenUp":           {store: func(l *lagging) { l.store(plan.GivenUpPrefix+"late", l.late) }},
		"OfAnotherCluster":  {store: func(l *lagging) { l.store("late", strings.Replace(l.late, `"clusterID":"`, `"clusterID":"f`, 1)) }},
		"OfAnEarlierLife":   {store: func(l *lagging) { l.store("late", dated(l.late, l.off.AddDate(0, -1, 0))) }},
		"InABucket": {counts: true, store: func(l *lagging) {
			l.writeLocal("credentials", "[default]\naws_access_key_id = id\naws_secret_access_key = secret\n")
			l.set("Hosts", "snapshots: {recipients: ["+recipient+"], directory: 's3://backups/prod', s3: {credentialsFile: credentials}}")
			l.Bucket = map[string]string{"s3://backups/prod/late": l.late}
		}},
		"NotListed": {store: func(l *lagging) { l.failOn(l.members[2], "etcd snapshot list", errors.New("the bucket is gone")) }},
	} {
		t.Run(name, func(t *testing.T) {
			withLaggingMember(t, func(l *lagging) {
				c.store(l)
				l.loseTheOthers()
				if seen := l.recover(cluster.Snapshot{}); c.counts {
					seen.exits(5, "recover --snapshot late")
				} else {
					seen.exits(0)
				}
			})
		})
	}
}

func TestSnapshotThatARecoveryHasDeclinedNeverCountsAgain(t *testing.T) {
	withLaggingMember(t, func(l *lagging) {
		l.store("late", l.late)
		l.loseTheOthers()
		l.in.AllowDataLoss = true
		l.recover(cluster.Snapshot{}).exits(0, "late has some of these writes")
		l.in.AllowDataLoss = false
		l.wipe(l.members[0])
		l.wipe(l.members[1])
		l.apply().exits(0)
		l.loseTheOthers()
		l.recover(cluster.Snapshot{}).exits(0)
	})
}

func TestChoiceOfTheOlderDataOutlastsAnInterruption(t *testing.T) {
	withLaggingMember(t, func(l *lagging) {
		l.store("late", l.late)
		l.loseTheOthers()
		l.in.AllowDataLoss = true
		l.Halfway = func(*clustertest.Machine, string) error { return errInjected }
		l.recover(cluster.Snapshot{}).exits(1)
		l.Halfway = nil
		l.in.Lost = nil
		l.paste(l.diagnose().exits(1).lacks("bring").commands()[0]).exits(0)
		equal(l, "data", "early", l.Data)
	})
}

func TestSnapshotWithoutAHeadIsNotCalledOlder(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.powerOff("cp-1", "cp-2")
		s.in.Lost = []string{"cp-1", "cp-2"}
		refusal := s.recover(from).exits(5, "cannot tell whether").lacks("may be newer")
		s.paste(refusal.commands()[1]).exits(0)
		equal(s, "data", "old", s.Data)
	})
}
