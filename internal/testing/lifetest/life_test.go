package lifetest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestSixLivesHaveEachOperationTwiceAndNoPairTwice(t *testing.T) {
	seen := NewCoverage()
	for seed := uint64(1); seed <= 6; seed++ {
		l := Draw(seed, nil)
		t.Log(seed, l.Origin, l.Operations())
		seen.Add(l.Operations())
	}
	for name, count := range seen.Operations {
		if count < 2 {
			t.Errorf("%s occurs %d times", name, count)
		}
	}
	if want := 6 * (Length - 1); len(seen.Pairs) != want {
		t.Errorf("%d different pairs, want %d", len(seen.Pairs), want)
	}
}

func TestARecordedLifeIsReplayedAndAvoided(t *testing.T) {
	// The first life of the record is what the second would be without it.
	second := Draw(2, nil)
	line := Life{Seed: 1, Steps: second.Steps}.RecordLine(time.Minute, "0000000")
	file := filepath.Join(t.TempDir(), "lives.txt")
	if err := os.WriteFile(file, []byte("# a comment\n"+line), 0o600); err != nil {
		t.Fatal(err)
	}
	record, err := ReadRecord(file)
	if err != nil || record.NextSeed() != 2 {
		t.Fatalf("%v: %v", record, err)
	}
	replayed, err := Replay(2, record[1])
	if diff := cmp.Diff(second, replayed); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
	seen := NewCoverage()
	seen.Add(record[1])
	seen.Add(Draw(2, record).Operations())
	if want := 2 * (Length - 1); len(seen.Pairs) != want {
		t.Errorf("%d different pairs, want %d", len(seen.Pairs), want)
	}
}

func TestReplayRefusesWhatIsNotPossible(t *testing.T) {
	for _, names := range [][]string{{"nothing"}, {Upgrade, Upgrade}, {"lose-etcd"}, {MoveEtcd, "restore"}} {
		if _, err := Replay(1, names); err == nil {
			t.Errorf("%q is accepted", names)
		}
	}
}

func TestTheVolumeStays(t *testing.T) {
	for seed := uint64(1); seed <= 12; seed++ {
		for _, s := range Draw(seed, nil).Steps {
			if !slices.Contains(s.Cluster.Named(Worker), VolumeHost) {
				t.Fatalf("seed %d: %s removes it", seed, s.Operation)
			}
		}
	}
}
