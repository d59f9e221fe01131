package health_test

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/phases/health"
)

// TestSnapshots: status complains when two periods have passed without a snapshot.
func TestSnapshots(t *testing.T) {
	for name, c := range map[string]struct {
		age         time.Duration // 0 is no snapshot
		shows, says string
	}{
		"Recent": {47 * time.Hour, `47h ago, on "cp-2"`, ""},
		"Old":    {49 * time.Hour, `2d ago, on "cp-2"`, "the latest snapshot is 2d old, although one is scheduled every 24h"},
		"None":   {0, "none", "snapshots are scheduled, but there is none"},
	} {
		t.Run(name, func(t *testing.T) {
			s := &health.Snapshots{EverySeconds: 24 * 3600}
			if c.age > 0 {
				at := clock.Add(-c.age)
				s.Latest, s.Node = &at, "cp-2"
			}
			var text strings.Builder
			status := health.NewStatus(&health.Report{At: clock, Snapshots: s})
			if err := status.Text(&text); err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(text.String(), "latest snapshot        "+c.shows+"\n") || strings.Contains(text.String(), "scheduled") != (c.says != "") || !strings.Contains(text.String(), c.says) {
				t.Errorf("want %q and %q in\n%s", c.shows, c.says, text.String())
			}
		})
	}
}

// TestRehearsal: status shows the latest rehearsal of a restore, and complains if it failed.
func TestRehearsal(t *testing.T) {
	for _, problem := range []string{"", "ca.key does not fit ca.crt"} {
		at := clock.Add(-3 * time.Hour)
		s := &health.Snapshots{EverySeconds: 24 * 3600, Latest: &at, Node: "cp-2", Verified: &at, VerifiedOn: "cp-2", Problem: problem}
		var text strings.Builder
		status := health.NewStatus(&health.Report{At: clock, Snapshots: s})
		if err := status.Text(&text); err != nil {
			t.Fatal(err)
		}
		want := `restore proven         3h ago, on "cp-2"`
		if problem != "" {
			want = `restore failed         3h ago, on "cp-2"`
		}
		if !strings.Contains(text.String(), want) || !strings.Contains(text.String(), problem) || status.Healthy != (problem == "") {
			t.Errorf("want %q and %q in\n%s", want, problem, text.String())
		}
	}
}

// TestSlowDisk: a slow disk is named, and nothing needs attention because of it.
func TestSlowDisk(t *testing.T) {
	var text strings.Builder
	status := health.NewStatus(&health.Report{At: clock, Etcd: health.Etcd{Members: []health.Member{
		{Name: "cp-1", Role: health.Leader, SyncSeconds: 0.002}, {Name: "cp-2", Role: health.Follower, SyncSeconds: 0.03, Device: "/dev/mmcblk0p2"},
	}}})
	if err := status.Text(&text); err != nil {
		t.Fatal(err)
	}
	if !status.Healthy || len(status.Advice) != 1 ||
		!strings.Contains(status.Advice.Texts()[0], "cp-2 (/dev/mmcblk0p2), fsync takes 30ms") || !strings.Contains(text.String(), " 2ms ") {
		t.Errorf("%q\n%s", status.Advice.Texts(), text.String())
	}
}
