package reset

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/ownaddress"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/member"
)

// errElsewhere keeps phase remove-etcd-member from a member that is not this machine's.
var errElsewhere = errors.New("the member of this node runs on another machine")

// removeMemberPhase is member.RemovePhase, which has nothing to do on a clone. It may find that out itself: see
// guardMember.
func removeMemberPhase() workflow.Phase[Resetting] {
	p := workflow.Lift(member.RemovePhase(), func(s *Resetting) *member.RemoveTask { return &s.member })
	observe, apply := p.Observe, p.Apply
	p.Observe = func(ctx context.Context, s *Resetting) (workflow.State, error) {
		if s.cloneOf != "" {
			return workflow.Done, nil
		}
		state, err := observe(ctx, s)
		if s.cloneOf != "" {
			return workflow.Done, nil
		}
		return state, err
	}
	p.Apply = func(ctx context.Context, s *Resetting) error {
		if err := apply(ctx, s); s.cloneOf == "" {
			return err
		}
		return nil
	}
	return p
}

// guardMember checks each report of etcd that the removal of the member rests on. If the member that this machine's
// files name runs on another machine, the removal gets an error instead, and s.cloneOf that machine's address.
func (r *resetter) guardMember(ctx context.Context, s *Resetting) {
	own := r.readOwnMember(ctx, &s.member)
	check := func(ctx context.Context, report etcd.Report) error {
		for _, m := range report.Members {
			if !own.is(m.Member) {
				continue
			}
			if address := r.elsewhere(ctx, own, m); address != "" {
				s.cloneOf = address
				return errElsewhere
			}
		}
		return nil
	}
	dial := s.member.Etcd
	s.member.Etcd = func(ctx context.Context, endpoints []string) (etcd.Cluster, func() error, error) {
		cluster, hangUp, err := dial(ctx, endpoints)
		return checkedCluster{cluster, check}, hangUp, err
	}
}

// checkedCluster gives only reports that pass a check.
type checkedCluster struct {
	etcd.Cluster
	check func(context.Context, etcd.Report) error
}

func (c checkedCluster) Health(ctx context.Context) (etcd.Report, error) {
	report, err := c.Cluster.Health(ctx)
	if checkErr := c.check(ctx, report); checkErr != nil {
		return etcd.Report{}, checkErr
	}
	return report, err
}

// Peers passes the question on, so that the removal sees the links between the members.
func (c checkedCluster) Peers(ctx context.Context, m etcd.Member) ([]etcd.Peer, error) {
	return etcd.PeersOf(ctx, c.Cluster, m)
}

// ownMember is what this machine's files say about its member.
type ownMember struct {
	name string
	// data is nil if there is no data that names its member.
	data *etcd.Owner
	// advertised are the peer URLs in the manifest. They may be those of a NAT.
	advertised []string
}

func (r *resetter) readOwnMember(ctx context.Context, t *member.RemoveTask) ownMember {
	own := ownMember{name: t.NodeName}
	logDir := nodefiles.WAL(t.DataDir)
	if flags, _ := membership.ReadFlags(ctx, r.Host, t.Dir); flags != nil { // the phase reports what cannot be read
		own.advertised = strings.Split(flags("initial-advertise-peer-urls"), ",")
		logDir = flags.LogDir(t.DataDir)
	}
	own.data, _, _ = membership.ReadOwner(ctx, r.Host, logDir)
	return own
}

func (own ownMember) is(m etcd.Member) bool {
	switch {
	case own.data != nil:
		return m.ID == own.data.Member
	case own.advertised != nil:
		return slices.ContainsFunc(own.advertised, m.HasPeer)
	}
	return m.Name == own.name
}

// elsewhere returns the address of the other machine on which this node's member runs, or "".
func (r *resetter) elsewhere(ctx context.Context, own ownMember, m etcd.MemberHealth) string {
	if len(m.ClientURLs) == 0 || r.holdsAny(ctx, slices.Concat(m.PeerURLs, m.ClientURLs)) {
		return ""
	}
	behindNAT := slices.ContainsFunc(own.advertised, m.HasPeer) && !r.lostAddress(ctx).IsValid()
	if behindNAT {
		return ""
	}
	for _, url := range m.ClientURLs {
		// A member that has answered counts until its machine says that it has ended, and a slow one if it listens.
		if a := r.knock(ctx, strings.TrimPrefix(url, "https://")); a == accepted || a == silent && m.Err == nil {
			return etcd.HostOf(url)
		}
	}
	return ""
}

// holdsAny reports whether one of the URLs leads to this machine, or may do so for all that it can find out.
func (r *resetter) holdsAny(ctx context.Context, urls []string) bool {
	prefixes, err := r.Addresses()
	if err != nil {
		return true
	}
	isHeld := func(a netip.Addr) bool {
		return a.IsLoopback() || slices.Contains(ownaddress.Held(prefixes), a.Unmap())
	}
	return slices.ContainsFunc(urls, func(url string) bool {
		if address, err := netip.ParseAddr(etcd.HostOf(url)); err == nil {
			return isHeld(address)
		}
		addresses, _ := r.Resolve(ctx, etcd.HostOf(url)) // a name without an address leads nowhere
		return slices.ContainsFunc(addresses, isHeld)
	})
}
