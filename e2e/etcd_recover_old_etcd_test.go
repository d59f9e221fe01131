//go:build linux && e2e && soak

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/peer"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// TestOldEtcd runs what a rescue does with etcd against older releases, as processes on loopback:
// hactl links only the newest. HACTL_ETCD names a further binary.
func TestOldEtcd(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"3.5.12", "3.5.21", "3.6.8"} {
		t.Run(version, func(t *testing.T) {
			dir, err := build.EtcdPrograms(t.Context(), build.Options{}, version)
			fatalIf(t, err)
			rescueEtcd(t, filepath.Join(dir, "etcd"))
		})
	}
	if program := os.Getenv("HACTL_ETCD"); program != "" {
		t.Run("Given", func(t *testing.T) { rescueEtcd(t, program) })
	}
}

const looseQuota = 3 << 30

// looseMember is an etcd process.
type looseMember struct{ program, name, dir, client, peer string }

func newLooseMember(t *testing.T, program string, n int) looseMember {
	at := fmt.Sprintf("http://127.%d.%d.9", 16+os.Getpid()%200, n)
	return looseMember{program, fmt.Sprint("m", n), t.TempDir(), at + ":2379", at + ":2380"}
}

func (m looseMember) start(t *testing.T, state string, others ...looseMember) (c *etcd.Client, kill func()) {
	cluster := m.name + "=" + m.peer
	for _, o := range others {
		cluster += "," + o.name + "=" + o.peer
	}
	process := exec.Command(m.program, "--name", m.name, "--data-dir", m.dir, "--log-level=fatal", "--logger=zap",
		"--listen-client-urls", m.client, "--advertise-client-urls", m.client,
		"--listen-peer-urls", m.peer, "--initial-advertise-peer-urls", m.peer,
		"--initial-cluster", cluster, "--initial-cluster-state", state,
		"--backend-batch-interval=1h", fmt.Sprint("--quota-backend-bytes=", int64(looseQuota)))
	process.Stderr = os.Stderr
	fatalIf(t, process.Start())
	kill = sync.OnceFunc(func() { _ = process.Process.Kill(); _ = process.Wait() })
	t.Cleanup(kill)
	c, err := etcd.Dial(etcd.Config{Endpoints: []string{m.client}})
	fatalIf(t, err)
	t.Cleanup(func() { c.Close() })
	return c, kill
}

func rescueEtcd(t *testing.T, program string) {
	ctx, cancel := context.WithTimeout(t.Context(), budget.Time(time.Minute))
	defer cancel()
	a, b := newLooseMember(t, program, 1), newLooseMember(t, program, 2)
	client, killA := a.start(t, "new", b)
	_, killB := b.start(t, "new", a)
	var health etcd.Report
	eventually(t, 20*time.Second, "two members", func() (bool, string) {
		health, _ = client.Health(ctx)
		return health.HasQuorum(), fmt.Sprint(health)
	})
	if got := health.Members[0].Quota; got != looseQuota {
		t.Errorf("the quota is %d", got)
	}
	_, err := client.Keys().Put(ctx, "/saved", "x")
	fatalIf(t, err)
	verifyLoose(t, client, program)
	_, err = client.Keys().Put(ctx, "/only-in-the-log", "x")
	fatalIf(t, err)

	killB()
	if voters, running, err := peer.Presence(ctx, nil, etcd.Credentials{}, a.peer); len(voters) != 2 || len(running) != 1 {
		t.Errorf("%v of %v run: %v", running, voters, err)
	}
	said, err := peer.LogEnd(ctx, nil, etcd.Credentials{}, health.ClusterID, health.Members[0].Member, []etcd.Member{health.Members[1].Member})
	stored, readErr := database.LogEnd(database.Dirs{Data: a.dir})
	if err := errors.Join(err, readErr); err != nil || said != stored {
		t.Errorf("the log ends at %v, and the member says %v: %v", stored, said, err)
	}

	killA()
	alone, joiner := newLooseMember(t, program, 3), newLooseMember(t, program, 4)
	fatalIf(t, database.Rebuild(ctx, database.Dirs{Data: a.dir}, alone.name, alone.peer, database.Dirs{Data: alone.dir}))
	client, _ = alone.start(t, "new")
	_, err = client.Keys().Put(ctx, "/after", "x")
	fatalIf(t, err)
	_, err = client.Keys().MemberAdd(ctx, []string{joiner.peer})
	fatalIf(t, err)
	client, _ = joiner.start(t, "existing", alone)
	if r, err := client.Keys().Get(ctx, "/", clientv3.WithPrefix()); err != nil || r.Count != 3 {
		t.Errorf("a member that joined the recovered one has %v: %v", r, err)
	}
}

func verifyLoose(t *testing.T, client *etcd.Client, program string) {
	files := host.NewLocal(t.TempDir())
	defer files.Close()
	save := &snapshot.Save{Host: files, Etcd: client, Head: snapshot.Head{Node: "m1"}, File: "/saved", Now: time.Now}
	defer save.Close()
	fatalIf(t, workflow.Run(t.Context(), snapshot.SavePhases(), save, workflow.Options{}))
	r := &snapshot.Rehearsal{Host: files, File: save.File, Program: program, Now: time.Now}
	defer r.Close()
	if err := workflow.Run(t.Context(), snapshot.RehearsalPhases(), r, workflow.Options{}); err != nil || len(r.Findings) > 0 {
		t.Errorf("verify: %v, %+v", err, r.Findings)
	}
}
