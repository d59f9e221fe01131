package execute

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
)

// roomPerByte lets an heir still save a snapshot of its own, which takes over twice its size for a while.
const roomPerByte = 4

// handOver moves each last copy of a host to the same path on the first heir that can take it. The content passes through
// this machine's memory only. The host keeps a file until an heir is known to have all of it.
func (x *executor) handOver(ctx context.Context, s step.Step) error {
	from := x.fleet.Host(s.Host)
	facts, err := fleet.Ask[nodeinfo.Facts](ctx, from, "node", "facts")
	if err != nil {
		return err
	}
	if facts.Leaving == nil {
		step.AddCaveat(x.plan, from.Name+" keeps the cluster's data and keys, because its removal is not recorded on its disk")
		return nil // the result of the wipe lists them
	}
	for _, last := range facts.Leaving.LastCopies {
		if !isBequeathable(last.Path) {
			continue // the result of the wipe lists it
		}
		if err := x.moveLastCopy(ctx, from, last, s.Heirs); err != nil {
			return err
		}
	}
	return nil
}

// isBequeathable reports whether a path may be offered to heirs at all.
func isBequeathable(file string) bool {
	return path.IsAbs(file) && path.Clean(file) == file && (isKnownLastCopy(file) || path.Ext(file) == ".snapshot")
}

func isKnownLastCopy(file string) bool {
	row, _ := state.Find(state.File, file)
	return row.Holds == state.LastCopy
}

// mayInherit keeps a host that leaves from choosing where an heir writes.
func (x *executor) mayInherit(file string, h *heir) bool {
	dir := path.Dir(file)
	return isKnownLastCopy(file) || dir == x.spec.Snapshots.Directory() || slices.Contains(h.facts.Snapshots, "--directory="+dir)
}

func (x *executor) moveLastCopy(ctx context.Context, from *fleet.Host, last nodeinfo.LastCopy, names []string) error {
	b, err := describeBequest(ctx, from, last)
	if err != nil {
		return err
	}
	heirs := x.askHeirs(ctx, b, names)
	if slices.ContainsFunc(heirs, func(h *heir) bool { return h.usesKeys }) {
		return b.drop(ctx)
	}
	var obstacles []string
	var failed error
	for _, h := range heirs {
		obstacle, err := x.offer(ctx, b, h)
		switch {
		case err != nil:
			failed = cmp.Or(failed, err)
		case obstacle != "":
			obstacles = append(obstacles, h.Name+" "+obstacle)
		default:
			// The name must outlast a power failure of the heir.
			if _, err := h.Run(ctx, fleet.Call{Argv: []string{"sync", "-f", "--", last.Path}}); err != nil {
				return onHeir(h.Host, err)
			}
			step.AddCaveat(x.plan, fmt.Sprintf("%s has taken over %s from %s", h.Name, textfile.Foreign(placeOf(last)), from.Name))
			return b.drop(ctx)
		}
	}
	if failed == nil {
		step.AddCaveat(x.plan, fmt.Sprintf("%s stays on %s: %s", textfile.Foreign(last.Path), from.Name, strings.Join(obstacles, ", ")))
	}
	return failed
}

// placeOf names a last copy together with its like.
func placeOf(last nodeinfo.LastCopy) string {
	if last.Snapshot {
		return "snapshots in " + path.Dir(last.Path)
	}
	row, _ := state.Find(state.File, last.Path)
	return row.Patterns[0]
}

// offer gives an heir a file, unless it has that already. It returns why the heir cannot take it, or "".
func (x *executor) offer(ctx context.Context, b *bequest, h *heir) (obstacle string, _ error) {
	const noRoom = "has no room for it"
	if h.err != nil {
		return "", h.err
	}
	switch existing := h.facts.Files[b.Path]; {
	case !x.mayInherit(b.Path, h):
		return "saves no snapshots to that directory", nil
	case existing == b.sum:
		isShared, err := sharesDir(ctx, b.from, h.Host, path.Dir(b.Path))
		if isShared {
			return "sees the same directory", err
		}
		return "", err
	case existing != "":
		return "has another file of that name", nil
	case b.Snapshot && h.facts.Room < roomPerByte*b.Size:
		return noRoom, nil
	case b.isExposedOn(h):
		return "would keep it on a disk that is not encrypted", nil
	}
	err := x.send(ctx, b, h)
	if err != nil && h.facts.Room == 0 && !fleet.IsSilence(err) { // a key is tried even there
		return noRoom, nil
	}
	return "", err
}

func (x *executor) send(ctx context.Context, b *bequest, h *heir) error {
	x.progress(b.from.Name, fmt.Sprintf("moving %s (%s) to %s", path.Base(b.Path), report.Size(b.Size), h.Name))
	if _, err := h.Run(ctx, fleet.Call{Argv: []string{"mkdir", "-p", "-m", "700", "--", path.Dir(b.Path)}}); err != nil {
		return onHeir(h.Host, err)
	}
	if err := stream(ctx, b.from, h.Host, b.Path, b.sum); err != nil {
		return err
	}
	if b.head.Keyless && h.facts.KeylessRoom < b.Size {
		step.AddCaveat(x.plan, h.Name+" will delete its oldest keyless snapshots, which now take over a tenth of its disk; "+
			"to keep one: hactl cluster snapshot fetch NAME")
	}
	return nil
}

// stream copies a file between two hosts. It appears only if it arrives with that sum.
func stream(ctx context.Context, from, to *fleet.Host, file, sum string) error {
	content, w := io.Pipe()
	read := make(chan error, 1)
	go func() {
		err := from.Get(ctx, file, w)
		read <- err
		w.CloseWithError(err)
	}()
	err := to.Put(ctx, remote.File{Path: file, Mode: 0o600, Content: content, SHA256: sum})
	_ = content.Close() // it only ends a reader that waits
	readErr := <-read
	if err == nil || errors.Is(readErr, io.ErrClosedPipe) {
		readErr = nil
	}
	return cmp.Or(readErr, onHeir(to, err))
}

// onHeir names the heir in its error, unless the step is repeated after that.
func onHeir(heir *fleet.Host, err error) error {
	if err == nil || fleet.IsSilence(err) {
		return err
	}
	return failure.On(heir.Name, err)
}

// sharesDir reports whether two hosts see the same directory, as on a network file system. One's file is then no copy of
// the other's.
func sharesDir(ctx context.Context, a, b *fleet.Host, dir string) (bool, error) {
	probe := path.Join(dir, ".hactl-probe-"+rand.Text())
	if err := write(ctx, b, probe, []byte(probe)); err != nil {
		return false, onHeir(b, err)
	}
	seen, err := fleet.Ask[nodeinfo.Facts](ctx, a, "node", "facts", probe)
	_, removeErr := b.Run(ctx, fleet.Call{Argv: []string{"rm", "-f", "--", probe}})
	if err := cmp.Or(err, onHeir(b, removeErr)); err != nil {
		return false, err
	}
	return seen.Files[probe] != "", nil
}
