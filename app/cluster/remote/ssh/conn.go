package ssh

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/shell"
)

const (
	// marker separates what a login script prints from the output of a command.
	marker = "hactl-output-begins"
	// prelude extends PATH because RHEL's sudo leaves out /usr/local/bin.
	prelude = `echo ` + marker + `; export PATH=/usr/local/sbin:/usr/local/bin:$PATH:/usr/sbin:/sbin; ` +
		`umask 022; cd /; `
	// receiveFile and placeFile take a path, a mode and a sum.
	receiveFile = `dir=$(dirname "$1"); mkdir -p "$dir"; new=$(mktemp "$dir/.hactl-XXXXXX"); trap 'rm -f "$new"' EXIT; ` +
		`trap '' PIPE; cat >"$new"; ` +
		`[ "$(sha256sum <"$new")" = "$3  -" ] || { echo "the content arrived damaged" >&2; exit 1; }; ` +
		`chmod "$2" "$new"; sync "$new"; `
	placeFile = `mv -fT "$new" "$1"`
	// exitUnknown is ssh's own exit code, and also that of a command that was killed.
	exitUnknown = 255
)

// script returns what the login shell gets to run a command.
func script(c remote.Command) string {
	text := prelude + conditionOf(c, inputDir) + `exec "$@"`
	return shell.Quote(append([]string{"sh", "-c", text, "sh"}, c.Argv...)...)
}

// putCommand returns the command that writes a file.
func putCommand(f remote.File) []string {
	return []string{"sh", "-ec", receiveFile + checkFence(f.Fence) + placeFile, "sh", f.Path, fmt.Sprintf("%o", f.Mode.Perm()), f.SHA256}
}

type conn struct {
	socket string
	hangUp func()
	closed chan struct{}

	sudo     string        // precedes each command line
	password config.Secret // precedes each input
}

func (c *conn) Close() {
	c.hangUp()
	<-c.closed
}

func (c *conn) Run(ctx context.Context, r remote.Command) (int, error) {
	// Without the socket, ssh would open a connection of its own; ProxyCommand prevents that.
	ssh := command(ctx, "-F", os.DevNull, "-S", c.socket, "-oProxyCommand=false", "--", "host", c.sudo+script(r))
	var stderr remote.Tail
	stdout := &afterMarker{to: r.Stdout}
	ssh.Stdout, ssh.Stderr = stdout, io.MultiWriter(&stderr, cmp.Or(r.Stderr, io.Discard))
	stdin, err := ssh.StdinPipe()
	if err != nil {
		return 0, cannotStart(err)
	}
	go func() { // a command need not read its input, so errors do not count
		_, _ = io.WriteString(stdin, c.password.Reveal())
		if r.Stdin != nil {
			_, _ = io.Copy(stdin, r.Stdin)
		}
		_ = stdin.Close()
	}()
	err = ssh.Run()
	switch code := ssh.ProcessState.ExitCode(); {
	case err == nil:
		return 0, nil
	case ctx.Err() != nil:
		return 0, context.Cause(ctx)
	case ssh.Process == nil:
		return 0, cannotStart(err)
	case code == exitUnknown && !stdout.passed && strings.Contains(stderr.String(), refusedSession):
		return 0, tooFewSessions()
	case code == exitUnknown:
		return 0, remote.ErrDisconnected
	case r.Fence != nil && isFenced(code, &stderr):
		return 0, remote.ErrFenced
	case code > 0:
		return code, nil
	}
	return 0, fmt.Errorf("run ssh: %w", err)
}

func (c *conn) Put(ctx context.Context, f remote.File) error {
	var stderr remote.Tail
	code, err := c.Run(ctx, remote.Command{Argv: putCommand(f), Stdin: f.Content, Stderr: &stderr})
	if isFenced(code, &stderr) {
		return remote.ErrFenced
	}
	if code != 0 {
		return faults.CodeFailed.Fault("cannot write "+f.Path, errors.New(textfile.Foreign(stderr.String())),
			"check that its file system is writable and has room")
	}
	return err
}

// becomeRoot chooses the first way that works: none, sudo, or sudo with the password. It sends
// no other input, which sudo would take for further attempts at a wrong password.
func (c *conn) becomeRoot(ctx context.Context, password config.Secret) error {
	ways := []conn{{}, {sudo: "sudo -n -k -- "}}
	fix := "log in as root, allow sudo without a password, or use --sudo-password-file"
	if password != "" {
		ways = append(ways, conn{sudo: "sudo -S -k -p '' -- ", password: password + "\n"})
		fix = "check the password in --sudo-password-file, and that the user may run all commands with sudo"
	}
	var why string
	for _, way := range ways {
		var uid, stderr remote.Tail
		way.socket = c.socket
		_, err := way.Run(ctx, remote.Command{Argv: []string{"id", "-u"}, Stdout: &uid, Stderr: &stderr})
		if err != nil || uid.String() == "0" {
			c.sudo, c.password = way.sudo, way.password
			return err
		}
		why = stderr.String()
	}
	if password == "" {
		return faults.CodePreflight.Fault("cannot become root", errors.New(textfile.Foreign(why)), fix)
	}
	why = strings.ReplaceAll(why, password.Reveal(), password.String())
	return faults.CodePreflight.Fault("cannot become root", remote.Denied(errors.New(textfile.Foreign(why))), fix)
}

// afterMarker drops everything up to the marker's line. Both to and found may be nil.
type afterMarker struct {
	to    io.Writer
	found func()

	passed bool
	recent []byte
}

func (a *afterMarker) Write(p []byte) (n int, err error) {
	n = len(p)
	if !a.passed {
		seen := append(a.recent, p...)
		a.recent = seen[max(0, len(seen)-len(marker)):]
		if _, p, a.passed = bytes.Cut(seen, []byte(marker+"\n")); a.passed && a.found != nil {
			a.found()
		}
	}
	if len(p) > 0 && a.to != nil {
		_, err = a.to.Write(p)
	}
	return n, err
}
