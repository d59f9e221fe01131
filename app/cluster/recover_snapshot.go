package cluster

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd/history"
)

// restorable finds the snapshot of a recovery, and reads what the plan must know of it.
type restorable struct {
	in Input
	// Snapshot is what the operator has named, until it is read.
	Snapshot
	discard func()
}

func (r *restorable) close() {
	if r.discard != nil {
		r.discard()
	}
}

func (r *restorable) readLocal() (err error) {
	if r.SHA256, err = fleet.SumFile(r.File); err != nil {
		return err
	}
	if r.Snapshot, err = unlockLocal(r.Snapshot); err != nil {
		return err
	}
	r.Snapshot = withSettings(r.Snapshot)
	return nil
}

// read resolves a name that may be a stored one. While a recovery from a stored snapshot is unfinished, its name and
// Latest mean that very snapshot: with any other, even a fetched copy, the command that finishes it would restore anew.
func (r *restorable) read(ctx context.Context, f *fleet.Fleet, state *view.State) error {
	if run := plan.MembersOf(r.in.Spec, state).Unfinished(); run != nil && run.Stored != "" {
		if r.File == run.Stored || r.File == Latest && !isLocal(r.File) {
			return r.readAgain(ctx, f, run)
		}
	}
	if isLocal(r.File) {
		return r.readLocal()
	}
	s, err := r.in.resolve(ctx, f, r.Snapshot)
	if err != nil {
		return err
	}
	return r.readStored(ctx, s)
}

func (r *restorable) readStored(ctx context.Context, s *source) error {
	r.discard = s.discard
	sum, err := s.host.Sum(ctx, s.path)
	if err != nil {
		return failure.On(s.host.Name, err)
	}
	r.use(ctx, s, sum)
	return nil
}

// readAgain finds the snapshot of an unfinished recovery. Only the plan knows whether it can do without.
func (r *restorable) readAgain(ctx context.Context, f *fleet.Fleet, run *history.Recovery) error {
	r.File = textfile.Foreign(run.Stored)
	for _, h := range keepers(f) {
		if sum, _ := h.Sum(ctx, history.HeldSnapshot); sum != run.Snapshot { // most hosts have none
			continue
		}
		from, err := unlockOn(ctx, h, history.HeldSnapshot, r.Snapshot)
		if err == nil {
			r.use(ctx, &source{Snapshot: from, host: h, path: history.HeldSnapshot}, run.Snapshot)
		}
		return err
	}
	if found, _ := findSnapshot(ctx, f, r.in.Spec, run.Stored); found != nil {
		s, err := r.in.resolveStored(ctx, f, r.Snapshot, found)
		if err != nil {
			return err
		}
		if err := r.readStored(ctx, s); err != nil || r.SHA256 == run.Snapshot {
			return err
		}
	}
	r.SHA256 = run.Snapshot
	r.Stored = &plan.Place{}
	return context.Cause(ctx)
}

func (r *restorable) use(ctx context.Context, s *source, sum string) {
	r.Snapshot = plan.WithConfigMaps(s.Snapshot, savedConfigMaps(ctx, s))
	r.SHA256 = sum
	r.Stored = &plan.Place{Host: s.host.Name, Path: s.path}
}

// savedConfigMaps has a host read the configuration in its snapshot. It returns nil if that fails, because the
// rehearsal judges the snapshot.
func savedConfigMaps(ctx context.Context, s *source) map[string]map[string]string {
	flags, key := plan.HostKey(s.Snapshot)
	argv := append([]string{"hactl", "etcd", "snapshot", "inspect", s.path}, flags...)
	out, err := s.host.Query(ctx, fleet.Call{Argv: argv, Stdin: bytes.NewReader(key)})
	var inspected struct{ ConfigMaps map[string]map[string]string }
	if err != nil || json.Unmarshal(out, &inspected) != nil {
		return nil
	}
	return inspected.ConfigMaps
}
