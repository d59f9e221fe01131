package etcdmove

import (
	"net/netip"
	"testing"

	"github.com/hactl/hactl/etcd/etcdtest"
)

func TestTakeoverNeedsConsentToAnOutage(t *testing.T) {
	cluster := etcdtest.NewMemory("etcd1", "https://10.0.0.11:2380")
	task := Takeover{Task: &Task{Etcd: cluster, Address: netip.MustParseAddr("10.0.0.11")}}
	isRefusal(t, "one member", task.handOver(t.Context()), "only member of etcd")
	cluster.Join("etcd2", "https://10.0.0.12:2380")
	isRefusal(t, "two members", task.handOver(t.Context()), "would lose its quorum")
	task.AllowOutage = true
	isRefusal(t, "with consent", task.handOver(t.Context()), "")
	task.AllowOutage = false
	cluster.Join("etcd3", "https://10.0.0.13:2380")
	isRefusal(t, "three members", task.handOver(t.Context()), "")
}
