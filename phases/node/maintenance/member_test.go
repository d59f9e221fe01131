package maintenance

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// lateEtcd has members that miss questions. Like an etcd without metrics, it tells no peers.
type lateEtcd struct {
	etcd.Cluster
	misses func(name string, question int) bool
	asked  int
}

func (e *lateEtcd) Health(ctx context.Context) (etcd.Report, error) {
	r, err := e.Cluster.Health(ctx)
	e.asked++
	time.Sleep(2 * time.Second)
	for i, m := range r.Members {
		r.Members[i].Leader = false
		if e.misses(m.Name, e.asked) {
			r.Members[i] = etcd.MemberHealth{Member: m.Member, Err: etcd.ErrUnreachable}
		}
	}
	return r, err
}

func isRefusal(err error) bool {
	f, ok := errors.AsType[*faults.Fault](err)
	return ok && f.Code() == faults.CodeUnsafe
}

func TestEtcdHostBesideADeadAndASlowMember(t *testing.T) {
	for name, c := range map[string]struct {
		misses  func(question int) bool
		refused bool
	}{
		"SlowOnce":        {func(q int) bool { return q == 1 }, true},
		"AnswersOnlyOnce": {func(q int) bool { return q != 2 }, true},
		"DeadToo":         {func(int) bool { return true }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			members := etcdtest.NewMemory("etcd-1", "https://10.0.0.31:2380")
			members.Join("etcd-2", "https://10.0.0.32:2380")
			members.Join("etcd-3", "https://10.0.0.33:2380")
			late := &lateEtcd{Cluster: members, misses: func(name string, q int) bool { return name == "etcd-3" || name == "etcd-2" && c.misses(q) }}
			task := &Task{
				Host: hosttest.NewMemory(), Name: "etcd-1",
				Member: func(string) string { return "https://10.0.0.31:2380" },
				Etcd: func(context.Context, []string) (etcd.Cluster, func() error, error) {
					return late, func() error { return nil }, nil
				},
			}
			if err := preflight(t.Context(), task); isRefusal(err) != c.refused {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestAddressIsTakenBackUnlessAnotherHostTakesIt(t *testing.T) {
	const unit = "keepalived.service"
	for _, hasBackup := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			machine := hosttest.NewMemory()
			machine.SetService(unit, host.ServiceStatus{Exists: true, Active: true})
			holds := func() bool {
				status, _ := machine.Services().Status(t.Context(), unit)
				return status.Active
			}
			answers := func(context.Context) bool { return holds() || hasBackup }
			task := &Task{Host: machine, Virtual: &VirtualAddress{Address: "10.0.0.100", Unit: unit, IsHere: holds, Answers: answers}}
			err := task.passAddress(t.Context())
			if isRefusal(err) == hasBackup || holds() == hasBackup {
				t.Errorf("with a backup: %t; this host holds the address: %t; error: %v", hasBackup, holds(), err)
			}
		})
	}
}
