package recover

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
)

const serverManifest = config.ManifestsDir + "/kube-apiserver.yaml"

// files is Snapshot without the large archive.
func (s *site) files() map[string]string {
	saved := s.Read(savedFile)
	s.Gone(savedFile)
	defer s.File(savedFile, string(saved), 0o600)
	return s.Snapshot()
}

// checkRestored fails unless etcd runs with the data of the snapshot, the old data is kept, and the record came in time.
func (s *site) checkRestored() {
	s.T.Helper()
	if s.origin() != "snapshot" || !s.isRunning() {
		s.T.Errorf("etcd has the data %q; it runs: %t", s.origin(), s.isRunning())
	}
	if left := state.Unfinished(s.T.Context(), s.Host, ""); len(left) > 0 {
		s.T.Errorf("unfinished: %+v", left)
	}
	isKept := false
	for name, content := range s.files() {
		isKept = isKept || strings.HasSuffix(name, originFile) && strings.HasSuffix(content, " old")
	}
	id := history.FormatID(s.clusterID())
	if r := s.atStart[id].Latest(id); !isKept || r == nil || r.Snapshot == "" || s.atStart[id].Lineage(id).Replaced("a0", s.Start).IsZero() {
		s.T.Errorf("the old data is kept: %t; %s has started with the records %+v", isKept, id, s.atStart[id])
	}
}

func TestRestoreInPlace(t *testing.T) {
	own := newHosted(t, "3.7.0")
	inBubble(t, "KeepsItsKeys", func(t *testing.T) {
		s := own.host(t)
		s.must(s.restore(s.inPlace(own.saved)))
		s.checkRestored()
		for name, data := range own.files {
			if strings.HasPrefix(name, apptest.PKIDir) && string(s.Read(name)) != string(data) {
				t.Errorf("%s has changed", name)
			}
		}
	})
	inBubble(t, "Repeated", func(t *testing.T) {
		s := own.host(t)
		s.must(s.restore(s.inPlace(own.saved)))
		s.File(config.DefaultEtcdDir+originFile, "later writes", 0o600)
		s.must(s.restore(s.inPlace(own.saved)))
		s.checkRestored()
	})
	inBubble(t, "DuringCARotation", func(t *testing.T) {
		s, ca := own.host(t), apptest.PKIDir+"/etcd/ca.crt"
		s.File(ca, apptest.NewAuthority(t, s.Now(), "next").PEM+string(own.files[ca]), 0o600)
		s.must(s.restore(s.inPlace(own.saved)))
		s.checkRestored()
	})
}

// TestRestoreInPlaceAfterKill: wherever a restore, or a recovery with the member's data, has died, a dry run changes
// nothing, and a restore ends with the data of the snapshot.
func TestRestoreInPlaceAfterKill(t *testing.T) {
	own := newHosted(t, "3.7.0")
	for name, first := range map[string]func(*site, RestoreInput) error{
		"Restore": (*site).restore,
		"Recover": func(s *site, in RestoreInput) error { return s.recover(in.Input) },
	} {
		for change, isKilled := int64(1), true; isKilled && !t.Failed(); change++ {
			inBubble(t, fmt.Sprint(name, change), func(t *testing.T) {
				s := own.host(t)
				in := s.inPlace(own.saved)
				s.Fuse.Store(change)
				s.Dead.Store(true)
				err := first(s, in)
				if isKilled = errors.Is(err, apptest.ErrFuse); !isKilled {
					s.must(err)
				}
				s.Fuse.Store(0)
				s.Dead.Store(false)
				before, dry := s.files(), in
				dry.DryRun = true
				s.must(s.restore(dry))
				if diff := cmp.Diff(before, s.files()); diff != "" {
					t.Errorf("a dry run: -before +after\n%s", diff)
				}
				s.must(s.restore(in))
				s.checkRestored()
			})
		}
	}
}

// TestRestoreInPlaceRefused: the restore and its rehearsal refuse the same, and change nothing.
func TestRestoreInPlaceRefused(t *testing.T) {
	own, other := newHosted(t, "3.7.0"), newHosted(t, "3.7.0")
	prints := func(program, out string, err error) func(*site) {
		return func(s *site) { s.Host.Handle(program, func([]string) ([]byte, error) { return []byte(out), err }) }
	}
	const full = "Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/vda1 100 99 1 99% /var\n"
	for name, c := range map[string]struct {
		saved  []byte
		change func(*site)
		code   faults.Code
		says   string
	}{
		"Stacked":     {stackedSnapshot(t), func(*site) {}, faults.CodeUnsafe, "not of a cluster with etcd hosts"},
		"AnotherEtcd": {other.saved, func(*site) {}, faults.CodeUnsafe, "of another etcd"},
		"NoCA":        {own.saved, func(s *site) { s.Gone(apptest.PKIDir + "/etcd/ca.crt") }, faults.CodeFailed, "etcd/ca.crt"},
		"OlderEtcd":   {own.saved, prints("/usr/bin/etcd", "etcd Version: 3.6.5\n", nil), faults.CodeUnsafe, "would run 3.6.5"},
		"BrokenEtcd":  {own.saved, prints("/usr/bin/etcd", "", errBroken), faults.CodePreflight, "does not report its version"},
		"NoSpace":     {own.saved, prints("df", full, nil), faults.CodeFailed, "has not enough space"},
		"Expired":     {own.saved, func(*site) { time.Sleep(400 * 24 * time.Hour) }, faults.CodeUnsafe, "have expired"},
		"HiddenUnit":  {own.saved, func(s *site) { s.unreadable = etcdmember.UnitFile }, faults.CodeFailed, "permission"},
		"ForeignUnit": {
			own.saved, func(s *site) { s.File(etcdmember.UnitFile, "[Service]\n", 0o644) }, faults.CodeUnsafe, "hactl-etcd.service",
		},
	} {
		inBubble(t, name, func(t *testing.T) {
			s := own.host(t)
			in := s.inPlace(c.saved)
			c.change(s)
			s.checkRefused(s.rehearse, in, faults.CodeUnsafe, c.says)
			s.checkRefused(s.restore, in, c.code, c.says)
		})
	}
	inBubble(t, "ControlPlane", func(t *testing.T) {
		s := controlPlane(t)
		s.checkRefused(s.restore, s.inPlace(own.saved), faults.CodeUsage, "only on an etcd host")
	})
	inBubble(t, "NoMember", func(t *testing.T) {
		s := emptyHost(t)
		s.checkRefused(s.restore, s.inPlace(own.saved), faults.CodeUsage, "no member of etcd")
	})
	inBubble(t, "NoName", func(t *testing.T) {
		s := own.host(t)
		s.base.Hostname = func() (string, error) { return "", errBroken }
		s.checkRefused(s.restore, s.inPlace(own.saved), faults.CodeFailed, "broken")
	})
	inBubble(t, "OthersRun", func(t *testing.T) {
		s := own.host(t)
		s.othersAnswer = func() bool { return true }
		s.checkRefused(s.restore, s.inPlace(own.saved), faults.CodeUnsafe, "the snapshot was not restored")
	})
	inBubble(t, "OthersReturn", func(t *testing.T) {
		s := own.host(t)
		s.othersAnswer = s.isRunning
		s.checkRefused(s.restore, s.inPlace(own.saved), faults.CodeUnsafe, "the snapshot was not restored")
	})
}

func (s *site) checkRefused(run func(RestoreInput) error, in RestoreInput, code faults.Code, says string) {
	s.T.Helper()
	before := s.files()
	if err := run(in); err == nil {
		s.T.Errorf("accepted, want %q", says)
	} else if x := app.Explain(err); x.Code != code || !strings.Contains(x.What+" "+x.Why, says) {
		s.T.Errorf("got %+v, want code %d and %q", x, code, says)
	}
	if diff := cmp.Diff(before, s.files()); diff != "" {
		s.T.Errorf("something has changed: -before +after\n%s", diff)
	}
}

func TestRehearsalInPlace(t *testing.T) {
	own, stacked := newHosted(t, "3.7.0"), stackedSnapshot(t)
	inBubble(t, "EtcdHost", func(t *testing.T) {
		s := own.host(t)
		s.othersAnswer = func() bool { return true } // it comes before the first stop
		in := s.inPlace(own.saved)
		before := s.files()
		s.must(s.rehearse(in))
		if diff := cmp.Diff(before, s.files()); diff != "" || s.isRunning() {
			t.Errorf("etcd runs: %t; -before +after\n%s", s.isRunning(), diff)
		}
	})
	inBubble(t, "ControlPlane", func(t *testing.T) {
		s := controlPlane(t)
		s.must(s.rehearse(s.inPlace(own.saved)))
		s.checkRefused(s.rehearse, s.inPlace(stacked), faults.CodeUnsafe, "not of a cluster with etcd hosts")
	})
	inBubble(t, "Encrypting", func(t *testing.T) {
		const mounted = "    volumeMounts: [{name: keys, mountPath: /etc/kubernetes/enc}]\n  volumes: [{name: keys, hostPath: {path: /srv/keys}}]\n"
		s := emptyNode(t)
		s.File(serverManifest, apptest.SnapshotServer+mounted, 0o600)
		s.checkRefused(s.rehearse, s.inPlace(own.saved), faults.CodeUnsafe, "/srv/keys/enc.yaml")
		s.File("/srv/keys/enc.yaml", "resources: [{resources: [secrets], providers: [{identity: {}}]}]\n", 0o600)
		s.must(s.rehearse(s.inPlace(own.saved)))
	})
}

func TestInterruptedHostRefusesAnotherEtcdsSnapshot(t *testing.T) {
	own, other := newHosted(t, "3.7.0"), newHosted(t, "3.7.0")
	for change := int64(1); change < 10; change++ {
		inBubble(t, fmt.Sprint(change), func(t *testing.T) {
			s := own.host(t)
			s.Fuse.Store(change)
			s.Dead.Store(true)
			_ = s.restore(s.inPlace(own.saved))
			s.Fuse.Store(0)
			s.Dead.Store(false)
			if s.restore(s.inPlace(other.saved)) == nil {
				t.Errorf("accepted: %+v", s.records())
			}
		})
	}
}
