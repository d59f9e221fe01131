package recover

import (
	"encoding/json"
	"errors"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
)

const notShared = "will not know of this recovery"

// sumOf returns the SHA-256 that ends an archive.
func sumOf(saved []byte) string { return strings.TrimSpace(string(saved[len(saved)-65:])) }

// checkRecord fails unless the cluster has started with this record on the disk, and has it in etcd now.
func (s *site) checkRecord(want history.RecoveryRecord) {
	s.T.Helper()
	got := s.atStart[history.FormatID(s.clusterID())]
	if diff := cmp.Diff(history.Records{want}, got, cmpopts.IgnoreFields(want, "Time", "SnapshotTime")); diff != "" {
		s.T.Fatalf("at the start of the new member: -want +got\n%s", diff)
	}
	if age := s.Now().Sub(got[0].Time); age < 0 || age > time.Since(s.Start) {
		s.T.Errorf("at %s, the record has the time %s", s.Now(), got[0].Time)
	}
	if len(got) == 1 && got[0].SnapshotTime.IsZero() != (want.Snapshot == "") {
		s.T.Errorf("the record has the snapshot's time %s", got[0].SnapshotTime)
	}
	shared, _, err := s.store.Read(s.T.Context(), history.Key)
	if diff := cmp.Diff([]history.Records{got, got}, []history.Records{s.records(), history.Decode(shared).Records}); diff != "" || err != nil {
		s.T.Errorf("on the disk and in etcd: %v, -want +got\n%s", err, diff)
	}
}

func TestEachRecoveryIsRecorded(t *testing.T) {
	own, stacked := newHosted(t, "3.7.0"), stackedSnapshot(t)
	withOwnData := func(s *site, in Input) error { return s.recover(in) }
	from := func(saved []byte, input func(*site, []byte) RestoreInput) func(*site, Input) error {
		return func(s *site, given Input) error {
			in := input(s, saved)
			in.DryRun = given.DryRun
			return s.restore(in)
		}
	}
	type record = history.RecoveryRecord
	for name, c := range map[string]struct {
		site func(*testing.T) *site
		run  func(*site, Input) error
		want record
	}{
		"QuorumOfControlPlanes": {controlPlane, withOwnData, record{Replaces: []string{"99", "a0"}, Member: "cp-1"}},
		"QuorumOfEtcdHosts":     {own.host, withOwnData, record{Replaces: []string{"99", "a0"}, Member: "etcd-1"}},
		"InPlace":               {own.host, from(own.saved, (*site).inPlace), record{Replaces: []string{"1", "99", "a0"}, Snapshot: sumOf(own.saved)}},
		"NewEtcdHost":           {emptyHost, from(own.saved, (*site).with), record{Replaces: []string{"1", "99"}, Snapshot: sumOf(own.saved)}},
		"NewControlPlane":       {emptyNode, from(stacked, (*site).with), record{Replaces: []string{"1", "99"}, Snapshot: sumOf(stacked)}},
	} {
		inBubble(t, name, func(t *testing.T) {
			s := c.site(t)
			s.putData(config.DefaultEtcdDir+"/backup-20260101-000000", 0x99, "what a reset has moved aside")
			s.must(c.run(s, Input{DryRun: true}))
			if _, isShared, _ := s.store.Read(t.Context(), history.Key); isShared || s.records() != nil || s.Warns(notShared) {
				t.Errorf("a dry run has recorded %+v; in etcd: %t; it warns: %t", s.records(), isShared, s.Warns(notShared))
			}
			s.must(c.run(s, Input{}))
			c.want.ClusterID = "a1"
			s.checkRecord(c.want)
		})
	}
}

func TestRecordOfAClusterRecovery(t *testing.T) {
	own, began := newHosted(t, "3.7.0"), time.Date(2026, 11, 21, 3, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		reason         string
		kind           history.RecoveryKind
		snapshot, file string
		isStep         bool
	}{
		"OwnData":       {"both keep the member's data", history.LostQuorum, "", "", true},
		"ItsSnapshot":   {"hactl cluster has put the file there", history.GoingBack, "abc", history.RecoverySnapshot, true},
		"OtherSnapshot": {"the user restores another file", history.GoingBack, "abc", savedFile, false},
		"NoSnapshot":    {"the user keeps the member's data instead", history.GoingBack, "abc", "", false},
		"ASnapshot":     {"the user restores a file instead", history.LostQuorum, "", history.RecoverySnapshot, false},
		"Rollback":      {"it makes no cluster", history.Rollback, "", "", false},
	} {
		inBubble(t, name, func(t *testing.T) {
			s := own.host(t)
			run, err := json.Marshal(history.Recovery{Kind: c.kind, Began: began, Snapshot: c.snapshot, Replaces: []string{"f"}, Saved: []string{"given-up"}})
			s.must(err)
			s.File(history.RecoveryFile, string(run), 0o600)
			want := history.RecoveryRecord{ClusterID: "a1", Replaces: []string{"a0"}, Member: "etcd-1"}
			if c.file == "" {
				s.must(s.recover(Input{}))
			} else {
				s.File(c.file, string(own.saved), 0o600)
				s.must(s.restore(RestoreInput{File: c.file, Config: config.NewInit(), Input: Input{ForceNewCluster: true}}))
				want.Member, want.Snapshot, want.Replaces = "", sumOf(own.saved), []string{"1", "a0"}
			}
			if c.isStep {
				want.Began, want.Saved, want.Replaces = began, []string{"given-up"}, append(want.Replaces, "f")
			}
			t.Log(c.reason)
			s.checkRecord(want)
		})
	}
}

func TestNoMemberStartsWithoutARecord(t *testing.T) {
	own := newHosted(t, "3.7.0")
	for name, spoil := range map[string]func(s *site, dir string) error{
		"NoData":     func(*site, string) error { return errBroken },
		"NoLog":      func(s *site, dir string) error { s.Gone(dir + logFile); return nil },
		"DamagedLog": func(s *site, dir string) error { s.File(dir+logFile, "damaged", 0o600); return nil },
		"FullDisk":   func(s *site, _ string) error { s.Fuse.Store(1); return nil },
	} {
		inBubble(t, name, func(t *testing.T) {
			kept, empty := own.host(t), emptyHost(t)
			kept.spoil = func(dir string) error { return spoil(kept, dir) }
			empty.spoil = func(dir string) error { return spoil(empty, dir) }
			if err := kept.recover(Input{}); err == nil || kept.clusterID() != oldID || kept.records() != nil {
				t.Errorf("a recovery: %v, with the cluster %x and the records %+v", err, kept.clusterID(), kept.records())
			}
			if err := empty.restore(empty.with(own.saved)); err == nil || empty.isRunning() || empty.records() != nil {
				t.Errorf("a restore: %v, with the records %+v", err, empty.records())
			}
		})
	}
}

func TestSharingTheRecord(t *testing.T) {
	own := newHosted(t, "3.7.0")
	inBubble(t, "OnlyWarns", func(t *testing.T) {
		s := own.host(t)
		s.store.Answer("own", etcd.Probed{})
		s.must(s.recover(Input{}))
		if !s.Warns(notShared) || s.records().Latest("a1") == nil {
			t.Errorf("no warning, or no record in %+v", s.records())
		}
	})
	share := func(s *site) error {
		return recorder{machine: app.NewMachine(s.app().Ports, false)}.tryShare(s.T.Context())
	}
	inBubble(t, "BegunByAnEarlierRelease", func(t *testing.T) {
		s := own.host(t)
		s.putData(config.DefaultEtcdDir+"/backup-20260101-000000", 0x99, "old")
		s.must(share(s))
		if r := s.records().Latest("a0"); r == nil || !cmp.Equal(r.Replaces, []string{"99"}) {
			t.Errorf("the records are %+v", s.records())
		}
	})
	inBubble(t, "SQLDatastore", func(t *testing.T) {
		s := emptyNode(t)
		if err := share(s); err != nil || s.records() != nil {
			t.Errorf("%v, with the records %+v", err, s.records())
		}
	})
	inBubble(t, "Failures", func(t *testing.T) {
		s := own.host(t)
		s.Fuse.Store(1)
		if share(s) == nil {
			t.Error("a record that cannot be written is no failure")
		}
		s.dialErr = errBroken
		if err := share(s); !errors.Is(err, errBroken) {
			t.Errorf("without a connection: %v", err)
		}
		s.unreadable = "member/wal"
		if err := share(s); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("without access to the data: %v", err)
		}
		s.File(etcdmember.UnitFile, "[Service]\n", 0o644)
		if _, isFault := errors.AsType[*faults.Fault](share(s)); !isFault {
			t.Error("a foreign unit is no failure")
		}
	})
}
