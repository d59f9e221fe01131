package history

import (
	"testing"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.uber.org/zap"
)

// founded returns the cluster that etcd makes of an --initial-cluster and a token.
func founded(t *testing.T, initial, token string) *membership.RaftCluster {
	t.Helper()
	urls, err := types.NewURLsMap(initial)
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := membership.NewClusterFromURLsMap(zap.NewNop(), token, urls)
	if err != nil {
		t.Fatal(err)
	}
	return cluster
}

func TestFoundedByRecovery(t *testing.T) {
	const one, usual = "a=https://10.0.0.1:2380", "etcd-cluster"
	for name, c := range map[string]struct {
		reason, initial string
		// founding is the token with which the data was made, and own that of the member's command line.
		founding, own string
		want          bool
	}{
		"Init":          {"it has etcd's default token", one, usual, "", false},
		"OwnToken":      {"the user has set one", one, "prod", "prod", false},
		"TwoURLs":       {"etcd sorts them", one + ",a=https://10.0.1.1:2380", usual, "", false},
		"ThreeFounders": {"a recovery has one", one + ",b=https://10.0.0.2:2380,c=https://10.0.0.3:2380", "prod", "", false},
		"Recovered":     {"its data has another token", one, "random", "", true},
		"RecoveredOwn":  {"also if the user has set one", one, "random", "prod", true},
		"ByHand":        {"etcdutl's defaults are no choice of hactl", "a=http://localhost:2380", usual, "prod", false},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := founded(t, c.initial, c.founding)
			a := cluster.MemberByName("a")
			m := Member{ClusterID: uint64(cluster.ID()), ID: uint64(a.ID), Token: c.own}
			for _, url := range a.PeerURLs {
				m.PeerURLs = append([]string{url}, m.PeerURLs...)
			}
			if got := m.FoundedByRecovery(); got != c.want {
				t.Errorf("%s: got %t", c.reason, got)
			}
			now, urls := time.Unix(1800000000, 0), []string{"https://10.0.0.9:2380"}
			later := membership.NewMember("", types.MustNewURLs(urls), "", &now)
			if (Member{ClusterID: m.ClusterID, ID: uint64(later.ID), PeerURLs: urls}).FoundedByRecovery() {
				t.Error("a member that has joined counts as a founder")
			}
		})
	}
}

func TestIDsAreThoseOfEtcd(t *testing.T) {
	if got := founded(t, "default=http://localhost:2380", "etcd-cluster").ID().String(); got != DefaultID {
		t.Errorf("etcd's defaults give %s, not %s", got, DefaultID)
	}
	for _, id := range []uint64{1, 0xabc, 1<<64 - 1} {
		if got, want := FormatID(id), types.ID(id).String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
