package recovery

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri/critest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	patience = 10 * time.Second
	never    = time.Hour
)

// silence is what the other two members do. Their machines drop all packets, so that each question takes its whole limit.
type silence struct {
	// opens is when their peer ports accept connections, and answers when the members work.
	opens, answers time.Duration
}

// task returns that of a running member after preflight. The times count from its end.
func (s silence) task(t *testing.T) *Task {
	const own = "https://10.0.0.1:2380"
	machine, cluster := hosttest.NewMemory(), etcdtest.NewMemory("cp-1", own)
	machine.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true})
	manifest := `{apiVersion: v1, kind: Pod, metadata: {name: etcd}, spec: {containers: [{name: etcd, command: [etcd, --name=cp-1,
		--initial-advertise-peer-urls=` + own + `]}]}}`
	check(t, machine.WriteFile(t.Context(), staticpod.Path(config.ManifestsDir, "etcd"), []byte(manifest), 0o600))
	cluster.Join("cp-2", "https://10.0.0.2:2380")
	cluster.Join("cp-3", "https://10.0.0.3:2380")
	voters, err := cluster.Members(t.Context())
	check(t, err)
	whole, err := cluster.Health(t.Context())
	check(t, err)
	check(t, errors.Join(cluster.Kill("cp-2"), cluster.Kill("cp-3")))

	began := time.Now()
	task := &Task{
		Node: staticpods.Node{Host: machine, Runtime: critest.NewMemory(), Name: "cp-1"}, Patience: patience, answered: true,
		Members: func(string) ([]etcd.Member, error) { return voters, nil },
		Dial: func(ctx context.Context, _ []string) (etcd.Cluster, func() error, error) {
			hangUp := func() error { return nil }
			if time.Since(began) >= s.answers {
				return reporting{cluster, whole}, hangUp, nil
			}
			pause(ctx, 2*time.Second)
			return cluster, hangUp, nil
		},
		Presence: func(ctx context.Context, _ string) (_, running []etcd.Member, _ error) {
			if time.Since(began) >= s.answers {
				return voters, voters, nil
			}
			pause(ctx, 5*time.Second)
			return voters, voters[:1], nil
		},
		Connect: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if time.Since(began) >= s.opens {
				conn, other := net.Pipe()
				return conn, other.Close()
			}
			<-ctx.Done()
			return nil, ctx.Err()
		},
	}
	check(t, task.load(t.Context()))
	return task
}

type reporting struct {
	etcd.Cluster
	report etcd.Report
}

func (r reporting) Health(context.Context) (etcd.Report, error) { return r.report, nil }

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

func TestSilentMembersCostLittleMoreThanThePatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		task, began := silence{opens: never, answers: never}.task(t), time.Now()
		check(t, start(t.Context(), task))
		took := time.Since(began)
		t.Logf("the members were given up after %s", took)
		if task.Quorum || took < patience || took > patience+4*time.Second {
			t.Errorf("after %s, there is a quorum: %t", took, task.Quorum)
		}
	})
}

func TestMembersThatReturnWithinThePatienceAreKept(t *testing.T) {
	for opens := time.Duration(0); opens <= patience; opens += time.Second / 2 {
		for _, loads := range []time.Duration{0, 30 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				task := silence{opens: opens, answers: opens + loads}.task(t)
				if err := start(t.Context(), task); err != nil || !task.Quorum {
					t.Errorf("members that start after %s and load for %s are given up: %v", opens, loads, err)
				}
			})
		}
	}
}

func TestMembersThatLoadBeyondTheLimitAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := start(t.Context(), silence{answers: never}.task(t))
		if code(err) != faults.CodeUnsafe || !strings.Contains(err.Error(), "may still be loading") {
			t.Error(err)
		}
	})
}

// The limit of the wait ends all connections, which says nothing about the ports.
func TestALookThatTheLimitEndsIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		task := silence{opens: startLimit, answers: never}.task(t)
		ask := task.Presence
		task.Presence = func(ctx context.Context, url string) (_, _ []etcd.Member, _ error) {
			pause(ctx, startLimit-6*time.Second)
			return ask(ctx, url)
		}
		if err := start(t.Context(), task); code(err) != faults.CodeUnsafe {
			t.Errorf("the members are given up: %v", err)
		}
	})
}
