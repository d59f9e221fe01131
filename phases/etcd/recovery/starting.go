package recovery

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/wait"
)

// listening returns the members whose peer port is open. etcd opens it first, and answers there
// only when it has loaded its data.
func (t *Task) listening(ctx context.Context, members []etcd.Member) (found []etcd.Member) {
	if t.Connect == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Connect)
	defer cancel()
	open := make([]bool, len(members))
	var running sync.WaitGroup
	for i, m := range members {
		running.Go(func() {
			open[i] = slices.ContainsFunc(m.PeerURLs, func(link string) bool { return t.accepts(ctx, link) })
		})
	}
	running.Wait()
	for i, m := range members {
		if open[i] {
			found = append(found, m)
		}
	}
	return found
}

func (t *Task) accepts(ctx context.Context, link string) bool {
	u, err := url.Parse(link)
	if err != nil {
		return false
	}
	conn, err := t.Connect(ctx, "tcp", u.Host)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

// checkNoneStarts refuses to give up members that may only be slow.
func (t *Task) checkNoneStarts(ctx context.Context, s memberStates) error {
	_, lost := t.others(s)
	starting := t.listening(ctx, lost)
	if len(starting) == 0 {
		return nil
	}
	return faults.CodeUnsafe.Fault("etcd may still be loading its data on "+etcd.Describe(starting...),
		errors.New("its peer port is open, but it does not answer"),
		"see its log there; when it has started, run the same command again",
		"to give up its data, switch off its machine, and run the same command again")
}

// survey adds the members that this node's data names to s, for an etcd that never answered.
func (t *Task) survey(ctx context.Context, s memberStates) memberStates {
	s.voters, _ = t.Members(t.old.DataDir()) // Rebuild reports damage
	_, silent := t.others(s)
	for _, m := range t.listening(ctx, silent) {
		if _, _, err := t.Presence(ctx, m.PeerURLs[0]); err == nil {
			s.running = append(s.running, m)
		}
	}
	return s
}

// size returns that of this node's database, zero if it has none.
func (t *Task) size(ctx context.Context) int64 {
	info, _ := t.Host.Stat(ctx, path.Join(t.old.DataDir(), member, "snap", "db"))
	return info.Size
}

// loadLimit is how long members may take to answer. The progress of the others cannot be seen,
// so it allows for a disk that reads 10 MB a second.
func (t *Task) loadLimit(ctx context.Context) time.Duration {
	return startLimit + time.Duration(t.size(ctx)/10e6)*time.Second
}

// checkSpace returns a fault unless a working copy and the new data fit beside the old.
func (t *Task) checkSpace(ctx context.Context, r etcd.Report) error {
	_, left := making(t.old.DataDir(), t.old.SeparateLogDir(), staging)
	if nodefiles.Any(ctx, t.Host, left...) { // a killed run has passed this check, and its copy makes room
		return nil
	}
	size := t.size(ctx)
	needs := []disk.Need{
		{Dir: database.ScratchDir, Bytes: size},
		{Dir: t.old.DataDir(), Bytes: size},
		{Dir: cmp.Or(t.old.SeparateLogDir(), t.old.DataDir()), Bytes: disk.EtcdLog},
	}
	if own := t.own(r); own != nil && len(own.Alarms) > 0 { // it is defragmented, too
		needs[1].Bytes += own.InUse
	}
	return disk.CheckSpace(ctx, t.Host, "a recovery", 0, needs...)
}
