package fleet

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/state"
)

// How long an exchange with a host may go without a byte in either direction. None has a total limit: a
// slow link is no failure.
const (
	transferPatience = 90 * time.Second
	// toolPatience is for programs such as systemctl, and hactlPatience for node commands, which say nothing
	// while they pull an image.
	toolPatience  = 15 * time.Minute
	hactlPatience = time.Hour
)

// After the last byte of a file has left, nothing shows progress: ssh and the network still hold some of
// it, and the host then verifies and syncs all of it.
const (
	mostBuffered = 4 << 20 // bytes
	slowLink     = 8 << 10 // bytes a second
	slowDisk     = 2 << 20 // bytes a second
)

// Patient returns a connection whose exchanges end with remote.ErrSilent once they make no progress.
func Patient(c remote.Conn) remote.Conn { return patientConn{c} }

type patientConn struct{ remote.Conn }

func (c patientConn) Run(ctx context.Context, command remote.Command) (int, error) {
	ctx, w := newWatch(ctx, patienceFor(command.Argv))
	defer w.stop()
	if command.Stdin != nil {
		command.Stdin = &watchedReader{from: command.Stdin, watch: w}
	}
	if command.Stdout != nil {
		command.Stdout = watchedWriter{command.Stdout, w}
	}
	return c.Conn.Run(ctx, command)
}

func (c patientConn) Put(ctx context.Context, f remote.File) error {
	ctx, w := newWatch(ctx, transferPatience)
	defer w.stop()
	f.Content = &watchedReader{from: f.Content, watch: w}
	return c.Conn.Put(ctx, f)
}

// patienceFor returns how long a command may be silent. One with a time limit of its own may take that
// twice more: for its work, and for a rollback.
func patienceFor(argv []string) time.Duration {
	patience := toolPatience
	switch program := path.Base(argv[0]); {
	case program == "cat", slices.Contains(argv, receive):
		return transferPatience
	case program == "hactl", path.Dir(argv[0]) == state.ProgramsDir:
		patience = hactlPatience
	}
	var longest time.Duration
	for i, word := range argv {
		flag, value, joined := strings.Cut(word, "=")
		if !joined && i+1 < len(argv) {
			value = argv[i+1]
		}
		if limit, err := time.ParseDuration(value); err == nil && strings.HasSuffix(flag, "-timeout") {
			longest = max(longest, limit)
		}
	}
	return patience + 2*longest
}

// watch ends a context when nothing has extended it in time.
type watch struct {
	patience time.Duration
	timer    *time.Timer
	end      context.CancelCauseFunc
}

func newWatch(ctx context.Context, patience time.Duration) (context.Context, *watch) {
	ctx, end := context.WithCancelCause(ctx)
	stalled := func() { end(fmt.Errorf("%w: it has made no progress for %s", remote.ErrSilent, patience)) }
	return ctx, &watch{patience, time.AfterFunc(patience, stalled), end}
}

func (w *watch) extend(more time.Duration) { w.timer.Reset(w.patience + more) }

func (w *watch) stop() {
	w.timer.Stop()
	w.end(nil)
}

// watchedReader is what a host reads.
type watchedReader struct {
	from  io.Reader
	watch *watch
	size  int64
}

func (r *watchedReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.size += int64(n)
	var unseen time.Duration
	if err != nil {
		unseen = time.Duration(min(r.size, mostBuffered)/slowLink+r.size/slowDisk) * time.Second
	}
	r.watch.extend(unseen)
	return n, err
}

// watchedWriter takes what a host writes.
type watchedWriter struct {
	to    io.Writer
	watch *watch
}

func (w watchedWriter) Write(p []byte) (int, error) {
	w.watch.extend(0)
	return w.to.Write(p)
}
