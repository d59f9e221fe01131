package olddata

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestClusterIDs(t *testing.T) {
	files := hosttest.NewMemory()
	if ids := ClusterIDs(t.Context(), files, "/srv/etcd"); ids != nil {
		t.Errorf("an empty machine has %q", ids)
	}
	for dir, log := range map[string][]byte{
		"/srv/etcd":                        etcdtest.LogHead(1, 0xa), // in use
		"/srv/etcd/backup-20270101-000000": etcdtest.LogHead(1, 0xb),
		"/srv/etcd/backup-20270102-000000": []byte("damaged"),
		"/srv/etcd/recovery":               etcdtest.LogHead(1, 0xc), // has never run
		"/srv/etcd-backup-20270103-000000": etcdtest.LogHead(1, 0xd),
		"/srv/etcd-events":                 etcdtest.LogHead(1, 0xe), // of another etcd
	} {
		if err := files.WriteFile(t.Context(), dir+"/member/wal/0.wal", log, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, dataDir := range []string{"/srv/etcd", "/srv/etcd/"} {
		if diff := cmp.Diff([]string{"b", "d"}, ClusterIDs(t.Context(), files, dataDir)); diff != "" {
			t.Errorf("%s: -want +got\n%s", dataDir, diff)
		}
	}
}
