package capacity

import (
	"math"
	"testing"

	"github.com/hactl/hactl/etcd"
)

func TestRoom(t *testing.T) {
	member := func(size, quota int64) etcd.MemberHealth {
		return etcd.MemberHealth{Member: etcd.Member{ID: 1}, Size: size, Quota: quota}
	}
	for reason, c := range map[string]struct {
		members []etcd.MemberHealth
		want    int64
	}{
		"the fullest member counts":         {[]etcd.MemberHealth{member(100, 2000), member(900, 1000), member(950, 4000)}, 50},
		"the reserve is not available":      {[]etcd.MemberHealth{member(990, 1000)}, 0},
		"an unknown quota is the default":   {[]etcd.MemberHealth{member(1, 0)}, Usable(DefaultQuota) - 1},
		"unless the database is above that": {[]etcd.MemberHealth{member(DefaultQuota+1, 0)}, math.MaxInt64},
		"kine has no quota":                 {[]etcd.MemberHealth{{Size: DefaultQuota - 1}}, math.MaxInt64},
	} {
		if got := Room(etcd.Report{Members: c.members}); got != c.want {
			t.Errorf("%s: got %d, want %d", reason, got, c.want)
		}
	}
}

func TestRoomLeft(t *testing.T) {
	for inUse, want := range map[int64]int64{500 << 20: 18 << 20, 945 << 20: 5 << 20, 980 << 20: 0} {
		r := etcd.Report{Members: []etcd.MemberHealth{{Size: 980 << 20, InUse: inUse, Quota: 1000 << 20}}}
		if got := RoomLeft(r); got != want {
			t.Errorf("with %d bytes in use: got %d, want %d", inUse, got, want)
		}
	}
}
