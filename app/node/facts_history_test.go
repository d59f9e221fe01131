package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.uber.org/zap"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/etcd/history"
)

// logOfFounder returns the log that etcd begins for the only member of a new cluster.
func logOfFounder(t *testing.T, peerURL, token string) string {
	c, err := membership.NewClusterFromURLsMap(zap.NewNop(), token, types.URLsMap{"cp-1": types.MustNewURLs([]string{peerURL})})
	must(t, err)
	return string(etcdtest.LogHead(uint64(c.MemberByName("cp-1").ID), uint64(c.ID())))
}

func TestFactsOfHistory(t *testing.T) {
	const (
		peer, manifest = "https://10.0.0.11:2380", "/etc/kubernetes/manifests/etcd.yaml"
		log, oldLog    = "/srv/etcd/member/wal/0.wal", "/srv/etcd/backup-20270101-000000/member/wal/0.wal"
		stored         = `{"records":[{"clusterID":"b","time":"2027-01-01T00:00:00Z"}]}`
	)
	pod := func(flags string) string {
		return "kind: Pod\napiVersion: v1\nspec: {containers: [{name: etcd, command: [etcd, --name=cp-1, --data-dir=/srv/etcd, " +
			"'--initial-advertise-peer-urls=" + peer + "'" + flags + "]}]}"
	}
	first, recovered := logOfFounder(t, peer, "etcd-cluster"), logOfFounder(t, peer, "hactl-random")
	byHand, joined := logOfFounder(t, "http://localhost:2380", "etcd-cluster"), string(etcdtest.LogHead(5, 0xb))
	traces, records := &history.History{Traces: true}, []history.RecoveryRecord{{ClusterID: "b", Time: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)}}
	type files = map[string]string
	for name, c := range map[string]struct {
		reason string
		files  files
		want   *history.History
	}{
		"Founder":     {"init has made it", files{manifest: pod(""), log: first}, nil},
		"OwnToken":    {"the user has set it", files{manifest: pod(", --initial-cluster-token=hactl-random"), log: recovered}, nil},
		"Recovered":   {"a recovery chooses another token", files{manifest: pod(""), log: recovered}, traces},
		"Rejoined":    {"it was in another cluster before", files{manifest: pod(""), log: joined, oldLog: first}, traces},
		"Replaced":    {"its old data is of the same cluster", files{manifest: pod(""), log: joined, oldLog: joined}, nil},
		"ByHand":      {"etcdutl has made it", files{manifest: pod(""), log: byHand, oldLog: first}, nil},
		"AfterByHand": {"it has returned to its cluster", files{manifest: pod(""), log: joined, oldLog: byHand}, nil},
		"NoData":      {"it is in no cluster", files{manifest: pod(""), oldLog: first}, nil},
		"NoMember":    {"nothing runs the data", files{"/var/lib/etcd/member/wal/0.wal": recovered}, nil},
		"Record":      {"a reset keeps it", files{history.HistoryFile: stored}, &history.History{Records: records}},
		"Damaged":     {"that is not the same as none", files{history.HistoryFile: stored[:20]}, &history.History{Damaged: true}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				for file, content := range c.files {
					w.File(file, content, 0o600)
				}
				if diff := cmp.Diff(c.want, facts(t, w.Ports()).Etcd.History); diff != "" {
					t.Errorf("%s: -want +got\n%s", c.reason, diff)
				}
			})
		})
	}
}

func TestFactsOfUnfinishedRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.File(history.RecoveryFile, `{"kind":"going-back","began":"2027-01-01T00:00:00Z","lead":"cp-2"}`, 0o600)
		want := &history.Recovery{Kind: history.GoingBack, Began: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), Lead: "cp-2"}
		if diff := cmp.Diff(want, facts(t, w.Ports()).Recovery); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
	})
}
