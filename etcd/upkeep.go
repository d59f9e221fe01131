package etcd

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Upkeep keeps the databases of a cluster small enough for writes. Compact and
// Defragment may take ten minutes, and a second for each MiB.
type Upkeep interface {
	// Compact discards all superseded revisions, and returns when each voting member that
	// answers has freed their space. A watch, or a list in chunks, that is at such a
	// revision has to begin again. A member may report freed space as in use until its next
	// write; the lowest MemberHealth.InUse of all members is right.
	Compact(ctx context.Context) error
	// Defragment gives the free space in a member's database back to the file system.
	// Meanwhile, the member answers nobody. It returns ErrNotFound for a member that does
	// not vote or does not answer.
	Defragment(ctx context.Context, id uint64) error
	// Disarm ends the alarms NOSPACE of all members, and every alarm of members that were
	// removed.
	Disarm(ctx context.Context) error
	// CheckWrite writes through each voting member that answers, and leaves nothing behind.
	// It returns ErrNoSpace if the database of one of them has reached its quota. etcd then
	// raises the alarm NOSPACE.
	CheckWrite(ctx context.Context) error
}

// NoSpace is the alarm of a database that has reached its quota. etcd then refuses all
// writes.
const NoSpace = "NOSPACE"

// slowLimit returns how long Compact and Defragment may take. etcd does not report their
// progress, so it allows for a very slow disk: 4 GB take 20 s on a fast one.
func slowLimit(r Report) time.Duration {
	return 10*time.Minute + time.Duration(r.LargestSize()>>20)*time.Second
}

// LargestSize returns the size of the largest database of a member, in bytes.
func (r Report) LargestSize() (size int64) {
	for _, m := range r.Members {
		size = max(size, m.Size)
	}
	return size
}

// surveyForChange is survey for what needs a quorum.
func (c *Client) surveyForChange(ctx context.Context) (survey, error) {
	s, err := c.survey(ctx)
	if err == nil && !s.report.HasQuorum() {
		err = ErrNoQuorum
	}
	return s, err
}

// Compact implements Upkeep.
func (c *Client) Compact(ctx context.Context) error {
	s, err := c.surveyForChange(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := c.bounded(ctx, slowLimit(s.report))
	defer cancel()
	now, err := c.get(ctx, "/", clientv3.WithCountOnly())
	if err != nil {
		return err
	}
	// A member waits only for a compaction that it was asked for itself, and etcd refuses
	// the same revision twice. So each member gets its own, up to the newest. The last one
	// writes twice, and so reports what the first compaction has freed.
	voters := s.voters(0)
	if len(voters) == 1 {
		voters = append(voters, voters[0])
	}
	for i, v := range voters {
		revision := now.Header.Revision - int64(len(voters)-1-i)
		_, err := pb.NewKVClient(v.conn).Compact(ctx, &pb.CompactionRequest{Revision: revision, Physical: true})
		if err != nil && !is(err, rpctypes.ErrCompacted) {
			return fmt.Errorf("compact etcd: %w", translate(ctx, v.member, err))
		}
	}
	return nil
}

// CompactTo discards the revisions that were superseded by then, unless that is done. It returns
// when one member has freed their space.
func (c *Client) CompactTo(ctx context.Context, revision int64) error {
	ctx, cancel := c.bounded(ctx, slowLimit(Report{}))
	defer cancel()
	if _, err := c.Keys().Compact(ctx, revision, clientv3.WithCompactPhysical()); err != nil && !is(err, rpctypes.ErrCompacted) {
		return fmt.Errorf("compact etcd: %w", err)
	}
	return nil
}

// Defragment implements Upkeep.
func (c *Client) Defragment(ctx context.Context, id uint64) error {
	s, err := c.surveyForChange(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := c.bounded(ctx, slowLimit(s.report))
	defer cancel()
	v, ok := first(s.voters(0), func(v voter) bool { return v.id == id })
	if !ok {
		return fmt.Errorf("defragment etcd member %x: %w", id, ErrNotFound)
	}
	if _, err := v.maintenance.Defragment(ctx, v.url); err != nil {
		return fmt.Errorf("defragment etcd member %x: %w", id, translate(ctx, v.member, err))
	}
	return nil
}

// Disarm implements Upkeep.
func (c *Client) Disarm(ctx context.Context) error {
	ctx, cancel := c.bounded(ctx, c.limit)
	defer cancel()
	at, members, err := c.list(ctx)
	if err != nil {
		return err
	}
	r, err := at.maintenance.AlarmList(ctx)
	if err != nil {
		return fmt.Errorf("list the alarms of etcd: %w", translate(ctx, at, err))
	}
	for _, a := range r.Alarms {
		if _, there := withID(members, a.MemberID); there && a.Alarm != pb.AlarmType_NOSPACE {
			continue
		}
		if _, err := at.maintenance.AlarmDisarm(ctx, (*clientv3.AlarmMember)(a)); err != nil {
			return fmt.Errorf("disarm the alarm %s of etcd member %x: %w", a.Alarm, a.MemberID, translate(ctx, at, err))
		}
	}
	return nil
}

// CheckWrite implements Upkeep. It writes a lease, which etcd refuses as it refuses a key,
// and which no user of etcd sees.
func (c *Client) CheckWrite(ctx context.Context) error {
	ctx, cancel := c.bounded(ctx, c.limit)
	defer cancel()
	s, err := c.surveyForChange(ctx)
	if err != nil {
		return err
	}
	for _, v := range s.voters(0) {
		leases := pb.NewLeaseClient(v.conn)
		r, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 10})
		if err == nil {
			_, err = leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: r.ID})
		}
		if err != nil {
			return fmt.Errorf("write to etcd: %w", translate(ctx, v.member, err))
		}
	}
	return nil
}

// Compact implements Upkeep. What a compaction would free is not known before.
func (o *Overlay) Compact(ctx context.Context) error {
	_, err := o.reportForChange(ctx)
	return err
}

// Defragment implements Upkeep.
func (o *Overlay) Defragment(ctx context.Context, id uint64) error {
	r, err := o.reportForChange(ctx)
	if err != nil {
		return err
	}
	if m, _ := r.Find(id); m.ID == 0 || m.Err != nil || m.Learner {
		return fmt.Errorf("defragment etcd member %x: %w", id, ErrNotFound)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.defragmented[id] = true
	return nil
}

// Disarm implements Upkeep.
func (o *Overlay) Disarm(ctx context.Context) error {
	r, err := o.reportForChange(ctx)
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil && !slices.ContainsFunc(r.Members, o.full) { // else the next write raises it again
		o.disarmed = true
	}
	return err
}

// CheckWrite implements Upkeep.
func (o *Overlay) CheckWrite(ctx context.Context) error {
	r, err := o.reportForChange(ctx)
	if err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range r.Members {
		if o.full(m) || slices.Contains(m.Alarms, NoSpace) {
			return fmt.Errorf("write to etcd: %w", ErrNoSpace)
		}
	}
	return nil
}

// full reports whether the member's database has reached its quota. One that was compacted
// and defragmented here may still be too large, which only a real run shows. The caller
// holds mu.
func (o *Overlay) full(h MemberHealth) bool {
	return h.Quota > 0 && h.Size >= h.Quota && !o.defragmented[h.ID]
}

// maintained is what a member would say after the upkeep here; the caller holds mu.
func (o *Overlay) maintained(h MemberHealth) MemberHealth {
	if o.defragmented[h.ID] {
		h.Size = h.InUse
	}
	if o.disarmed {
		h.Alarms = slices.DeleteFunc(slices.Clone(h.Alarms), func(a string) bool { return a == NoSpace })
	}
	return h
}
