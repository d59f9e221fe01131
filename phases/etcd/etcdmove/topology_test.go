package etcdmove

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// store has keys, and members at their endpoints.
type store struct {
	etcd.Store
	keys    []string
	members map[string]etcd.Probed
}

func (s store) Count(_ context.Context, prefix string) (n int64, _ error) {
	for _, key := range s.keys {
		if strings.HasPrefix(key, prefix) {
			n++
		}
	}
	return n, nil
}

func (s store) Probe(_ context.Context, url string) (etcd.Probed, error) {
	if p, answers := s.members[url]; answers {
		return p, nil
	}
	return etcd.Probed{}, etcd.ErrUnreachable
}

func isRefusal(t *testing.T, name string, err error, want string) {
	t.Helper()
	if fault, is := errors.AsType[*faults.Fault](err); want == "" && err != nil || want != "" && (!is || !strings.Contains(fault.What, want) || len(fault.Fixes) == 0) {
		t.Errorf("%s: %v, want %q", name, err, want)
	}
}

func TestOtherTenants(t *testing.T) {
	for key, want := range map[string]string{"/hactl/restart/1": "", "compact_rev_key": "", "/calico/a": "1 keys outside", "/registry-2/a": "1 keys outside"} {
		task := Task{Prefix: "/registry", Store: store{keys: []string{"/registry/a", key}}}
		isRefusal(t, key, task.checkTenants(t.Context()), want)
	}
}

func TestJudgeSwitch(t *testing.T) {
	voter, learner, stranger := etcd.Probed{ClusterID: 1}, etcd.Probed{ClusterID: 1, Learner: true}, etcd.Probed{ClusterID: 2}
	for name, c := range map[string]struct {
		members map[string]etcd.Probed
		inwards bool
		want    string
	}{
		"Out":           {map[string]etcd.Probed{"own": voter, "a": voter, "b": voter}, false, ""},
		"OutToANewEtcd": {map[string]etcd.Probed{"own": voter, "a": stranger, "b": stranger}, false, "belongs to etcd 2"},
		"OutToALearner": {map[string]etcd.Probed{"own": voter, "a": voter, "b": learner}, false, "no voting member"},
		"In":            {map[string]etcd.Probed{"own": voter, "b": voter}, true, ""},
		"InWithout":     {map[string]etcd.Probed{"a": voter, "b": voter}, true, "no working member"},
		"InToANewEtcd":  {map[string]etcd.Probed{"own": stranger, "a": voter}, true, "belongs to etcd 1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			dial := func(context.Context) (etcd.Store, func() error, error) {
				return store{members: c.members}, func() error { return nil }, nil
			}
			isRefusal(t, name, JudgeSwitch(t.Context(), "own", []string{"a", "b"}, c.inwards, dial), c.want)
		})
	}
}

func TestTag(t *testing.T) {
	for running, want := range map[string]string{"3.7.0": "3.7.0-0", "3.5.22": "3.5.32-0", "3.7.9": "3.7.9-0"} {
		task := Task{Report: etcd.Report{Members: []etcd.MemberHealth{{Version: running}}}}
		if got := task.Tag("3.7.0-0"); got != want {
			t.Errorf("beside %s: %s, want %s", running, got, want)
		}
	}
}

func TestCheckService(t *testing.T) {
	const usual = "\ufeff# etcd\r\nETCD_DATA_DIR=\"/var/lib/etcd\"\r\nETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.0.0.11:2380\r\n"
	for more, want := range map[string]string{
		"ETCD_QUOTA_BACKEND_BYTES=2147483648":                    "",
		"#ETCD_DATA_DIR=/data":                                   "",
		"ETCD_QUOTA_BACKEND_BYTES=8589934592":                    "sets quota-backend-bytes",
		"ETCD_DATA_DIR=/data":                                    "keeps its data in /data",
		"ETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.1.0.1:2380": "has the address",
	} {
		files := hosttest.NewMemory()
		for file, text := range map[string]string{etcdservice.UnitFile: "[Service]\nEnvironmentFile=-/etc/etcd.env\n", "/etc/etcd.env": usual + more} {
			if err := files.WriteFile(t.Context(), file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		task := Takeover{Task: &Task{Node: staticpods.Node{Host: files}, Address: netip.MustParseAddr("10.0.0.11")}, Local: &config.LocalEtcd{DataDir: config.DefaultEtcdDir}}
		isRefusal(t, more, task.CheckService(t.Context()), want)
	}
}
