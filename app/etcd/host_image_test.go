package etcd

import (
	"context"
	"testing"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
)

func TestHostJoinsWithTheClustersEtcd(t *testing.T) {
	for running, want := range map[string]string{"3.5.12": "r/etcd:3.5.12-0", "3.7.3": "r/etcd:3.7.0-0"} {
		cluster := etcdtest.NewMemory("etcd-1", "https://10.0.0.31:2380")
		if err := cluster.Edit("etcd-1", func(m *etcd.MemberHealth) { m.Version = running }); err != nil {
			t.Fatal(err)
		}
		got := runningImage(t.Context(), &etcdhost.Task{
			Host: hosttest.NewMemory(), Manifests: "/m", Image: "r/etcd:3.7.0-0", Endpoints: []string{"https://10.0.0.31:2379"},
			Etcd: func(context.Context, []string) (etcd.Cluster, func() error, error) {
				return cluster, func() error { return nil }, nil
			},
		})
		if got != want {
			t.Errorf("beside %s: got %s, want %s", running, got, want)
		}
	}
}
