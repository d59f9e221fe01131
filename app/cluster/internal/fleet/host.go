package fleet

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/remote"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
)

const (
	// InstallPath is where hosts have hactl.
	InstallPath = nodeinfo.InstallPath
	// temporaryPrefix is next to it, because /tmp may be mounted noexec or emptied by a reboot.
	temporaryPrefix = "/usr/local/bin/.hactl-"
	// describeHost prints the system, and the sum of the program $2 unless that cannot run. It keeps the sum
	// in the directory $0, and uses it while the file is the same, unless $1 is true. OpenSSL comes first,
	// because many builds of sha256sum do not use the processor's SHA instructions.
	describeHost = `uname -sm || exit; [ "$1" != true ] || rm -rf "$0"; test -x "$2" || exit 0; ` +
		`file=$(stat -Lc '%d %i %s %z' "$2") && read -r sum _ of <"$0/hactl" && [ "$of" = "$file" ] || ` +
		`{ sum=$(openssl dgst -sha256 -r "$2" || sha256sum "$2"); mkdir -p "$0"; echo "$sum $file" >"$0/hactl"; }; echo "$sum"`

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
	mu       sync.Mutex
	conn     remote.Conn
	program  string // the path of this version of hactl
}

// open connects, and uploads a temporary copy of hactl unless the same one is installed.
func (h *Host) open(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			h.close(ctx)
		}
	}()
	if err := h.login(); err != nil { // its wait for a turn is not part of a query's time
		return err
	}
	reread := strconv.FormatBool(h.fleet.options.Reread)
	out, err := h.Query(ctx, Call{Argv: []string{"sh", "-c", describeHost, nodeinfo.ProgramCache, reread, InstallPath}})
	if err != nil {
		return err
	}
	system, sum, _ := strings.Cut(string(out), "\n")
	h.Arch = map[string]string{"Linux x86_64": "amd64", "Linux aarch64": "arm64"}[system]
	if h.Arch == "" {
		return phases.CodePreflight.Fault("it runs "+phases.Foreign(system), nil, "use Linux on amd64 or arm64")
	}
	binary, err := h.fleet.options.Binary(h.Arch)
	if err != nil {
		return err
	}
	h.Build = nodeinfo.Build{Version: h.fleet.options.Version, Committed: binary.Committed}
	if err := h.provide(ctx, binary, sum); err != nil || binary.Named == "" {
		return err
	}
	return h.checkVersion(ctx, binary.Named)
}

var versionLine = regexp.MustCompile(`^[\w.+()-]{1,64}\n$`)

// checkVersion asks a build that the user has named for its version, which its file does not tell.
func (h *Host) checkVersion(ctx context.Context, file string) error {
	out, err := h.Query(ctx, Call{Argv: []string{h.Program(), "--output=short", "version"}})
	own := h.Build.Version
	if err != nil || own == "" || !versionLine.Match(out) {
		return err
	}
	h.Build.Version = strings.TrimSpace(string(out))
	what := file + " is hactl " + h.Build.Version + ", but this is " + own
	if (nodeinfo.Build{Version: own}).Compare(h.Build) != 0 {
		return phases.CodeUsage.Fault(what, nil, "name the Linux build of "+own+": --node-binary FILE")
	}
	if h.Build.Version != own { // without tags, both may be of one commit
		h.fleet.Notify(Event{Kind: phases.Warning, Host: h.Name, Reason: what})
	}
	return nil
}

func (h *Host) provide(ctx context.Context, binary Binary, installedSum string) error {
	if strings.HasPrefix(installedSum, binary.SHA256) {
		return nil
	}
	content, err := binary.Open()
	if err != nil {
		return err
	}
	defer func() { _ = content.Close() }()
	h.program = temporaryPrefix + rand.Text()
	return h.Put(ctx, remote.File{Path: h.program, Mode: 0o755, Content: content, SHA256: binary.SHA256})
}

func (h *Host) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if !h.Installed() {
		if _, err := h.Run(ctx, Call{Argv: []string{"rm", "-f", h.Program()}}); err != nil {
			h.fleet.Notify(Event{Kind: phases.Warning, Host: h.Name, Reason: "could not remove " + h.Program()})
		}
	}
	if h.conn != nil {
		h.conn.Close()
	}
}

// Program returns the path of this version of hactl.
func (h *Host) Program() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.program
}

// Installed reports whether the host has this version of hactl at InstallPath.
func (h *Host) Installed() bool { return h.Program() == InstallPath }

// Install makes the temporary copy of hactl the installed one.
func (h *Host) Install(ctx context.Context) error {
	// A link, unlike a rename, can be repeated after a lost connection.
	if _, err := h.Run(ctx, Call{Argv: []string{"ln", "-fT", h.Program(), InstallPath}}); err != nil {
		return err
	}
	h.mu.Lock()
	own := path.Base(h.program)
	h.program = InstallPath
	h.mu.Unlock()
	// This also removes the copies of runs killed over a day ago. What remains only takes up room.
	_, _ = h.Run(ctx, Call{Argv: []string{
		"find", "/usr/local/bin/", "-maxdepth", "1",
		"(", "-name", own, "-o", "-name", ".hactl-*", "-mtime", "+0", ")", "-delete",
	}})
	return nil
}

// Put writes a file.
func (h *Host) Put(ctx context.Context, f remote.File) error {
	return h.use(ctx, func(c remote.Conn) error { return c.Put(ctx, f) })
}

// Upload streams a large local file to a private one on the host.
func (h *Host) Upload(ctx context.Context, source, path string) error {
	sum, err := SumFile(source)
	if err != nil {
		return err
	}
	content, err := os.Open(source)
	if err != nil {
		return err
	}
	defer func() { _ = content.Close() }()
	return h.Put(ctx, remote.File{Path: path, Mode: 0o600, Content: content, SHA256: sum})
}

// Get streams a file of any size to w.
func (h *Host) Get(ctx context.Context, path string, w io.Writer) error {
	ctx, abandon := context.WithCancelCause(ctx)
	defer abandon(nil)
	var stderr remote.Tail
	return h.use(ctx, func(c remote.Conn) error {
		code, err := c.Run(ctx, remote.Command{Argv: []string{"cat", "--", path}, Stdout: strictWriter{w, abandon}, Stderr: &stderr})
		if err == nil && code != 0 {
			err = errors.New(phases.Foreign(stderr.String()))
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
	if h.conn == nil {
		h.conn, err = h.fleet.options.Dialer.Dial(ctx, h.Destination)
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

// Binary is a build of hactl.
type Binary struct {
	SHA256 string // hexadecimal
	Open   func() (io.ReadCloser, error)
	// Committed is the time of its commit, zero if that is not known.
	Committed time.Time
	// Named is the file that the user has named, "" for the program that runs.
	Named string
}
