package outage

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
)

// probing is an etcd that reports all links, and probes as the real one: every 30 s, or every 5 s until mended.
type probing struct {
	*etcdtest.Memory
	began, mended time.Time
}

func (c probing) Peers(ctx context.Context, m etcd.Member) ([]etcd.Peer, error) {
	report, _ := c.Health(ctx)
	peers, err := c.Memory.Peers(ctx, m)
	for i, p := range peers {
		other, _ := report.Find(p.ID)
		for at := c.began; at.Before(time.Now()); peers[i].Probes++ {
			if m.Name != "a" && other.Name != "a" && at.Before(c.mended) {
				at = at.Add(5 * time.Second)
			} else {
				at = at.Add(30 * time.Second)
			}
		}
	}
	return peers, err
}

func TestWatchFindsALinkThatDropsPackets(t *testing.T) {
	for mendedIn, want := range map[time.Duration]string{time.Hour: "[b and c cannot reach each other]", 4 * time.Second: "[]", -time.Minute: "[]"} {
		for offset := range 30 {
			synctest.Test(t, func(t *testing.T) {
				c := probing{etcdtest.NewMemory("a", "https://a:2380"), time.Now().Add(-time.Duration(600+offset) * time.Second), time.Now().Add(mendedIn)}
				c.Join("b", "https://b:2380")
				c.Join("c", "https://c:2380")
				seen := Confirm(t.Context(), c)
				seen.Watch(t.Context(), c)
				if got := fmt.Sprint(seen.Picture("", nil).BrokenLinks()); got != want {
					t.Errorf("mended in %s, offset %d: %s, want %s", mendedIn, offset, got, want)
				}
			})
		}
	}
}
