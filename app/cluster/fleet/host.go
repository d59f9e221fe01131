package fleet

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

const (
	// describeHost prints the system, and the sum of the program $4 unless that cannot run. It keeps the sum
	// in the directory $0, and uses it while the file is the same, unless $1 is true. OpenSSL comes first,
	// because many builds of sha256sum do not use the processor's SHA instructions.
	// A new host gets that directory too, so that its first run starts the kubelet only once for its version.
	// It first deletes the uploads in $2 and $3 that have not been used for a week.
	describeHost = `uname -sm || exit; find "$2" "$3" -type f -mtime +6 -delete 2>/dev/null; ` +
		`[ "$1" != true ] || rm -rf "$0"; mkdir -p "$0"; test -x "$4" || exit 0; ` +
		`file=$(stat -Lc '%d %i %s %z' "$4") && read -r sum _ of <"$0/hactl" && [ "$of" = "$file" ] || ` +
		`{ sum=$(openssl dgst -sha256 -r "$4" || sha256sum "$4"); echo "$sum $file" >"$0/hactl"; }; echo "$sum"`

	cleanupTimeout = 15 * time.Second
)

// Host is the session with one host. It is safe for concurrent use, and connects again after
// the connection was lost.
type Host struct {
	spec.Host
	// Arch is the architecture, as Go names it.
	Arch string
	// Build is the hactl that it runs for this fleet.
	Build nodeinfo.Build

	fleet    *Fleet
	sessions chan struct{} // has an element for each command that runs
	login    func() error  // makes the first connection, once
	binary   Binary
	// lacksProgram says that the host had no copy of binary when it was opened.
	lacksProgram bool

	mu      sync.Mutex
	conn    remote.Conn
	program string // the path of this version of hactl
}

// open connects, and looks for this version of hactl.
func (h *Host) open(ctx context.Context) error {
	if err := h.login(); err != nil { // its wait for a turn is not part of a query's time
		return err
	}
	reread := strconv.FormatBool(h.fleet.options.Reread)
	argv := []string{"sh", "-c", describeHost, nodeinfo.ProgramCache, reread, state.ProgramsDir, state.UploadsDir, nodeinfo.InstallPath}
	out, err := h.Query(ctx, Call{Argv: argv})
	if err != nil {
		return err
	}
	system, sum, _ := strings.Cut(string(out), "\n")
	h.Arch = map[string]string{"Linux x86_64": "amd64", "Linux aarch64": "arm64"}[system]
	if h.Arch == "" {
		return faults.CodePreflight.Fault("it runs "+textfile.Foreign(system), nil, "use Linux on amd64 or arm64")
	}
	if h.binary, err = h.fleet.options.Binary(h.Arch); err != nil {
		return err
	}
	h.Build = nodeinfo.Build{Version: h.fleet.options.Version, Committed: h.binary.Committed}
	return h.findProgram(ctx, sum)
}

func (h *Host) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.conn != nil {
		h.conn.Close()
	}
}

// Put writes a file.
func (h *Host) Put(ctx context.Context, f remote.File) error {
	return h.change(ctx, func(fence *remote.Fence) error {
		f.Fence = fence
		return h.use(ctx, func(c remote.Conn) error { return c.Put(ctx, f) })
	})
}

// Get streams a file of any size to w.
func (h *Host) Get(ctx context.Context, path string, w io.Writer) error {
	ctx, abandon := context.WithCancelCause(ctx)
	defer abandon(nil)
	var stderr remote.Tail
	return h.use(ctx, func(c remote.Conn) error {
		code, err := c.Run(ctx, remote.Command{Argv: []string{"cat", "--", path}, Stdout: strictWriter{w, abandon}, Stderr: &stderr})
		if err == nil && code != 0 {
			err = errors.New(textfile.Foreign(stderr.String()))
		}
		return cmp.Or(context.Cause(ctx), err)
	})
}

// strictWriter ends a command whose output cannot be written, with that as the cause.
type strictWriter struct {
	to      io.Writer
	abandon func(error)
}

func (w strictWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	if err != nil {
		w.abandon(err)
	}
	return n, err
}

func (h *Host) connection(ctx context.Context) (_ remote.Conn, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.conn != nil {
		return h.conn, nil
	}
	h.conn, err = h.fleet.options.Dialer.Dial(ctx, h.Destination)
	if f := h.fleet.fence.Load(); f != nil && err == nil && !h.Role.Untrusted() {
		f.doubt() // it may know of another run, and may lack the lock
	}
	return h.conn, err
}

// mostSessions stays below the ten that sshd allows a connection, because one may still be closing.
const mostSessions = 9

// use calls do with the connection once that has a free session, and forgets a connection that was lost.
// Each exchange with the host passes here, and so ends if it makes no progress.
func (h *Host) use(ctx context.Context, do func(remote.Conn) error) error {
	select {
	case h.sessions <- struct{}{}:
		defer func() { <-h.sessions }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	conn, err := h.connection(ctx)
	if err != nil {
		return err
	}
	if err = do(Patient(conn)); errors.Is(err, remote.ErrDisconnected) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.conn == conn {
			conn.Close()
			h.conn = nil
		}
	}
	return err
}
