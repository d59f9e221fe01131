package etcd

import (
	"slices"
	"testing"
)

func TestActivePeers(t *testing.T) {
	const metrics = `etcd_network_active_peers{Local="a1",Remote="b2"} 1
etcd_network_active_peers{Local="a1",Remote="c3"} 0
etcd_network_active_peers{Local="d4",Remote="c3"} 1
etcd_network_disconnected_peers_total{Local="a1",Remote="c3"} 1
etcd_network_peer_round_trip_time_seconds_count{To="b2"} 1.2e+06
etcd_server_id{server_id="a1"} 1
`
	if peers, err := activePeers(metrics, 0xa1); err != nil || !slices.Equal(peers, []Peer{{0xb2, 1200000}}) {
		t.Errorf("peers %x, error %v; want only b2", peers, err)
	}
	if _, err := activePeers("404 page not found", 0xa1); err == nil {
		t.Error("a page without metrics passes for a member without peers")
	}
}
