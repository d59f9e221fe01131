package rotateca

import (
	"context"
	"slices"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/port/host"
)

// Lineage returns the hashes of the cluster's CAs before and after each rotation that a host has seen.
// They tell a snapshot from before a rotation from that of another cluster. A state that cannot be
// read has none.
func Lineage(ctx context.Context, h host.Host, certDir string) []string {
	t := &Task{Host: h, CertDir: certDir}
	if t.readState(ctx) != nil {
		return nil
	}
	return t.state.clusterCAs()
}

// Ended returns when a host has withdrawn the old keys of its last rotation. It is zero if there was none, or if that
// is unfinished or was rolled back.
func Ended(ctx context.Context, h host.Host, certDir string) time.Time {
	t := &Task{Host: h, CertDir: certDir}
	if t.readState(ctx) != nil || t.state.unfinished() || t.state.Stage != finish {
		return time.Time{}
	}
	return t.state.Written
}

// clusterCAs returns EarlierCAs with the hashes of both sides of this rotation, if it changes that CA.
func (s localState) clusterCAs() []string {
	hashes := slices.Clone(s.EarlierCAs)
	p, err := parsePlan(s.Data[planField])
	if err != nil { // the host has seen no rotation
		return hashes
	}
	c, changes := p.find(ClusterCA)
	for _, a := range c.Anchors {
		if changes && !slices.Contains(hashes, certs.Pin(a.cert)) {
			hashes = append(hashes, certs.Pin(a.cert))
		}
	}
	return hashes
}
