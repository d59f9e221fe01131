package recovery

import (
	"context"
	"net"
	"strings"
	"testing"
)

// A member that loads its data accepts connections and answers nothing.
func TestStartingMemberIsNotLost(t *testing.T) {
	n := newNode(t)
	n.boot()
	loading, err := net.Listen("tcp", n.address+":0")
	check(t, err)
	defer loading.Close()
	_, err = n.user().MemberAdd(t.Context(), []string{"https://" + loading.Addr().String()})
	check(t, err)
	n.end()

	task := n.task()
	task.Connect = new(net.Dialer).DialContext
	check(t, task.load(t.Context()))
	if err := restore(t.Context(), task); err == nil || !strings.Contains(err.Error(), "may still be loading") {
		t.Fatalf("while the other member starts: %v", err)
	}
	check(t, loading.Close())
	check(t, restore(t.Context(), task))
}

// fullDisk is a node with one disk that has little space.
type fullDisk struct{ *node }

func (fullDisk) Probe(context.Context, ...string) ([]byte, error) {
	return []byte("/dev/sda1 9000 8000 1000 89% /\n"), nil
}

func TestNoSpaceStopsNothing(t *testing.T) {
	n := newNode(t)
	n.boot()
	n.loseQuorum("a")
	task, running := n.task(), n.etcd
	task.Host = fullDisk{n}
	if err := n.recover(task); err == nil || !strings.Contains(err.Error(), "not enough space") || n.etcd != running {
		t.Errorf("%v; etcd was stopped: %t", err, n.etcd != running)
	}
}
