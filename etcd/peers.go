package etcd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Peer is a member to which another has a connection. If a firewall drops its packets, or its host loses
// power, that connection stays open for some minutes.
type Peer struct {
	ID uint64
	// Probes grows every 30 s while the peer takes new connections, and every 5 s while it does not (etcd v3.7,
	// server/etcdserver/api/rafthttp/probing_status.go).
	Probes uint64
}

// Peers returns the members to which a member has a connection. It takes two seconds at most.
func (c *Client) Peers(ctx context.Context, m Member) ([]Peer, error) {
	ctx, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	if len(m.ClientURLs) == 0 {
		return nil, ErrNotStarted
	}
	metrics, err := c.metrics(ctx, m.ClientURLs[0])
	if err != nil {
		return nil, fmt.Errorf("read the metrics of etcd member %s: %w", m.Title(), err)
	}
	return activePeers(metrics, m.ID)
}

// Peers asks the cluster below the overlay. It knows nothing of the overlay's changes.
func (o *Overlay) Peers(ctx context.Context, m Member) ([]Peer, error) {
	return PeersOf(ctx, o.base, m)
}

// PeersOf calls the method Peers of a cluster. It returns errors.ErrUnsupported if there is none.
func PeersOf(ctx context.Context, cluster Reporter, m Member) ([]Peer, error) {
	lister, ok := cluster.(interface {
		Peers(context.Context, Member) ([]Peer, error)
	})
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return lister.Peers(ctx, m)
}

// activePeers reads a gauge that is missing for a peer which was never connected (etcd v3.7,
// server/etcdserver/api/rafthttp/peer_status.go).
func activePeers(metrics string, id uint64) ([]Peer, error) {
	if !strings.Contains(metrics, fmt.Sprintf(`etcd_server_id{server_id="%x"}`, id)) {
		return nil, fmt.Errorf("these are not the metrics of etcd member %x", id)
	}
	probes := byPeer(metrics, `etcd_network_peer_round_trip_time_seconds_count{To="`)
	connections := byPeer(metrics, fmt.Sprintf(`etcd_network_active_peers{Local="%x",Remote="`, id))
	var peers []Peer
	for _, peer := range slices.Sorted(maps.Keys(connections)) {
		if connections[peer] > 0 {
			peers = append(peers, Peer{ID: peer, Probes: probes[peer]})
		}
	}
	return peers, nil
}

// byPeer returns the values of the lines in which a member's ID follows the prefix as the last label.
func byPeer(metrics, prefix string) map[uint64]uint64 {
	values := map[uint64]uint64{}
	for line := range strings.Lines(metrics) {
		rest, found := strings.CutPrefix(line, prefix)
		if !found {
			continue
		}
		label, number, _ := strings.Cut(strings.TrimSpace(rest), `"} `)
		id, idErr := strconv.ParseUint(label, 16, 64)
		value, valueErr := strconv.ParseFloat(number, 64)
		if idErr == nil && valueErr == nil {
			values[id] = uint64(max(value, 0))
		}
	}
	return values
}
