package view_test

import (
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases/health"
)

// A file that asks to move etcd says where it will be.
func TestRunningClusterSaysWhereItsEtcdIs(t *testing.T) {
	v := seenFrom(t, "cp-1")
	if !v.Stacked() {
		t.Error("the file does not count while the cluster's configuration is unknown")
	}
	v.State.Cluster.Config = &config.Cluster{Etcd: config.Etcd{External: &config.ExternalEtcd{}}}
	if v.Stacked() {
		t.Error("the file counts more than the cluster")
	}
}

func TestMemberIsFoundByItsAddressAndThenByItsName(t *testing.T) {
	for _, c := range []struct {
		reason  string
		members []health.Member
		want    string
	}{
		{"another installer has named it", []health.Member{{ID: "a", Name: "cp-2", Address: "10.0.0.77"}, {ID: "b", Name: "etcd2", Address: "10.0.0.12"}}, "b"},
		{"its host has moved", []health.Member{{ID: "a", Name: "cp-2", Address: "10.0.0.77"}}, "a"},
		{"it has none", []health.Member{{ID: "a", Name: "cp-1", Address: "10.0.0.11"}}, ""},
	} {
		v := seenFrom(t, "cp-1")
		v.State.Etcd = &health.Etcd{Members: c.members}
		var got string
		if m := v.EtcdMember(v.HostNamed("cp-2")); m != nil {
			got = m.ID
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.reason, got, c.want)
		}
	}
}
