package replacement

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/etcd"
)

// electing reports the first member alone until the others have a leader.
type electing struct {
	members []etcd.MemberHealth
	elected time.Time
}

func (e electing) Health(context.Context) (etcd.Report, error) {
	if time.Now().Before(e.elected) {
		return etcd.Report{Members: e.members[:1]}, nil
	}
	return etcd.Report{Members: e.members}, nil
}

func TestHealthAfterElection(t *testing.T) {
	var members []etcd.MemberHealth
	for _, address := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"} {
		members = append(members, etcd.MemberHealth{Member: etcd.Member{PeerURLs: []string{etcd.PeerURL(address)}}})
	}
	task := Task{address: netip.MustParseAddr("10.0.0.1")}
	for election, want := range map[time.Duration]int{2 * time.Second: 3, time.Hour: 1} {
		synctest.Test(t, func(t *testing.T) {
			report, err := task.healthAfterElection(t.Context(), electing{members, time.Now().Add(election)})
			if err != nil || len(report.Members) != want {
				t.Errorf("with an election of %s: %d members, %v; want %d", election, len(report.Members), err, want)
			}
		})
	}
}
