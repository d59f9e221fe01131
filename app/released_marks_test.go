package app_test

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

// A release's directory of marks has one directory for each shape of TestPairs. In it, clusterFile has the new
// machine, and each other archive what differs after an operation was killed.
const marksDir = "marks"

// circumstancesName names the file of such an archive that has the circumstances.
const circumstancesName = "test circumstances"

// circumstances are the parts of a start that hactl does not store.
type circumstances struct {
	// Unfinished are the operations that the release has read from its own marks.
	Unfinished []state.Op
	// Rest are the commands that have not ended. Fails says that the first must roll back.
	Rest  []string
	Fails bool

	Programs      map[string]string
	Units         map[string]host.ServiceStatus
	Address, Boot string
	MayFound      bool

	Peer                                     string
	Learner, OwnsData, HasOthers, OthersLost bool
}

// TestReleasedMarks has the current code end the operations in which a release was killed.
func TestReleasedMarks(t *testing.T) {
	datastore := startDatastore(t)
	if *record != "" {
		for _, sh := range shapes() {
			recordMarks(t, release(filepath.Join("testdata", "released", *record, marksDir, sh.name)), datastore, sh)
		}
	}
	files, err := filepath.Glob(filepath.Join("testdata", "released", "*", marksDir, "*", "*-killed-in-*"))
	if len(files) == 0 {
		t.Fatalf("no release has marks: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimPrefix(file, "testdata/released/"), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				first, unfinished := release(filepath.Dir(file)).readStart(t, filepath.Base(file))
				u := &user{pairWorld: newPairWorld(t, datastore, first.moment), first: first}
				u.understandsMarks(unfinished)
				u.continues()
			})
		})
	}
}

func (u *user) understandsMarks(want []state.Op) {
	list := state.Unfinished(u.T.Context(), u.Host, "")
	for _, op := range want {
		if list.Of(op) == nil {
			u.fail("the mark of %s is missed, and these are found: %+v", op, list)
		}
	}
	for _, p := range list {
		if p.Unreadable != "" || p.Copy != nil && p.Copy.Edited {
			u.fail("%s is taken for damaged or edited: %+v", p.Mark, p)
		}
	}
}

func (u *user) continues() {
	for _, line := range u.first.rest {
		if u.first.of.fails {
			u.isRolledBack(line)
		} else {
			u.achieves(line)
		}
	}
	for _, file := range []string{companyCA, kubeletDefaults, programDir + "runc"} {
		if u.isBroken(file) {
			u.fail("%s is not rolled back", file)
		}
	}
	u.finishesAll()
}

// recordMarks saves one moment of each operation for each set of marks.
func recordMarks(t *testing.T, r release, datastore string, sh shape) {
	succeed(t, os.MkdirAll(string(r), 0o755))
	created := firstMoment(t, sh.create)
	r.writeState(t, clusterFile, nil, created.stored)
	for _, op := range sh.own {
		if op.undo != "" { // its marks are those of the operation that succeeds
			continue
		}
		for _, s := range startsOf(t, datastore, created, op, map[state.Op]bool{}) {
			if strings.Contains(s.name, "-killed-in-") {
				r.writeStart(t, datastore, created, s)
			}
		}
	}
}

func (r release) writeStart(t *testing.T, datastore string, created moment, s start) {
	c := circumstances{
		Rest: s.rest, Fails: s.of.fails, Programs: s.programs, Units: s.units, Address: s.address, Boot: s.boot, MayFound: s.mayFound,
		Peer: s.roll.peer, Learner: s.roll.learner, OwnsData: s.roll.ownsData, HasOthers: s.roll.hasOthers, OthersLost: s.roll.othersLost,
	}
	synctest.Test(t, func(t *testing.T) {
		for _, p := range state.Unfinished(t.Context(), newPairWorld(t, datastore, s.moment).Host, "") {
			c.Unfinished = append(c.Unfinished, p.Op)
		}
	})
	data, err := json.Marshal(c)
	succeed(t, err)
	stored := maps.Clone(s.stored)
	stored[circumstancesName] = txtar.File{Name: circumstancesName, Data: data}
	r.writeState(t, s.name+".txtar", created.stored, stored)
}

func (r release) readStart(t *testing.T, name string) (start, []state.Op) {
	stored := r.readState(t, name)
	var c circumstances
	succeed(t, json.Unmarshal(stored[circumstancesName].Data, &c))
	delete(stored, circumstancesName)
	m := moment{
		stored: stored, saved: r.readState(t, clusterFile),
		programs: c.Programs, units: c.Units, address: c.Address, boot: c.Boot, mayFound: c.MayFound,
		roll: roll{peer: c.Peer, learner: c.Learner, ownsData: c.OwnsData, hasOthers: c.HasOthers, othersLost: c.OthersLost},
	}
	return start{moment: m, name: name, rest: c.Rest, of: operation{lines: slices.Clone(c.Rest), fails: c.Fails}}, c.Unfinished
}
