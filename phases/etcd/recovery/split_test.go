package recovery

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
)

// TestForceNewCluster: a member that was restored by hand has the peer URL of localhost, so that none can join it.
// Running or not, it gets a cluster with its own URL and its keys.
func TestForceNewCluster(t *testing.T) {
	for _, running := range []bool{true, false} {
		n := newNode(t)
		check(t, n.Services().Start(t.Context(), config.KubeletUnit))
		_, err := n.user().Put(t.Context(), "kept", "x")
		check(t, err)
		check(t, n.Services().Stop(t.Context(), config.KubeletUnit))
		n.end()
		n.restoreByHand()
		if running {
			check(t, n.Services().Start(t.Context(), config.KubeletUnit))
			<-n.etcd.Server.ReadyNotify()
			if err := n.recover(n.task()); code(err) != faults.CodeUnsafe {
				t.Fatalf("without the flag: %v", err)
			}
		}
		task := n.task()
		task.ForceNewCluster = true
		check(t, n.recover(task))
		user := n.user()
		r, err := user.Get(t.Context(), "kept")
		check(t, err)
		list, err := user.MemberList(t.Context())
		check(t, err)
		if len(r.Kvs) != 1 || !slices.Equal(list.Members[0].PeerURLs, []string{n.url("https", 2380)}) || task.Backup == "" {
			t.Errorf("running %t: the keys are %v, the members %v, and the old data is in %q", running, r.Kvs, list.Members, task.Backup)
		}
	}
}

// restoreByHand replaces the data of the stopped member by a snapshot of it.
func (n *node) restoreByHand() {
	dirs := n.real(database.Dirs{Data: config.DefaultEtcdDir})
	var saved bytes.Buffer
	check(n.t, database.Stopped{Dirs: dirs}.Snapshot(n.t.Context(), "", &saved))
	db, err := database.NewScratch()
	check(n.t, err)
	defer db.Close()
	_, err = saved.WriteTo(db)
	check(n.t, err)
	restored := filepath.Join(n.t.TempDir(), "restored")
	check(n.t, database.Restore(db, "default", "http://localhost:2380", database.Dirs{Data: restored}))
	check(n.t, os.RemoveAll(filepath.Join(dirs.Data, member)))
	check(n.t, os.Rename(filepath.Join(restored, member), filepath.Join(dirs.Data, member)))
}
