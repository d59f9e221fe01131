// Package remote is the port to other machines: it runs commands and writes files there, as root.
// Package ssh implements it with OpenSSH, and package clustertest with simulated hosts.
package remote

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/netip"
	"strings"
)

var (
	// ErrSilent means that a host cannot be reached. It does not mean that the host is gone.
	ErrSilent = errors.New("no answer")
	// ErrDisconnected means that the outcome of a command is unknown. It may still be running.
	ErrDisconnected = errors.New("the connection was lost")
	// ErrCredentials is in the fault of a host that has refused the user's key or password.
	ErrCredentials = errors.New("wrong credentials")
)

// Denied returns an error with the text of why that is ErrCredentials.
func Denied(why error) error { return denied{why} }

type denied struct{ error }

func (denied) Is(target error) bool { return target == ErrCredentials }

// JumpError is an ErrSilent of a connection that has not got beyond a jump host.
type JumpError struct {
	Host string
	Why  error
}

func (e *JumpError) Error() string { return "no answer from the jump host: " + e.Why.Error() }
func (e *JumpError) Unwrap() error { return ErrSilent }

// Dialer connects to hosts. It is safe for concurrent use.
type Dialer interface {
	// Dial returns ErrSilent, or a *faults.Fault if the host answers but cannot be trusted or
	// refuses the login. The connection outlives ctx; the caller closes it.
	Dial(ctx context.Context, destination string) (Conn, error)
}

// Conn is a connection to one host. It is safe for concurrent use.
type Conn interface {
	// Run returns the exit code of a command, ErrDisconnected or ErrFenced. The end of ctx abandons the
	// command, but does not stop it.
	Run(ctx context.Context, c Command) (int, error)
	// Put replaces a file atomically, and creates its directory.
	Put(ctx context.Context, f File) error
	Close()
}

// Command is a program with its arguments, which no shell interprets. Each stream may be nil.
// Run does not wait for the end of Stdin.
type Command struct {
	Argv           []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Fence, unless it is nil, is checked once all of Stdin has arrived.
	Fence *Fence
}

// File is a file to write. It appears only if its content arrives with the sum SHA256.
type File struct {
	Path    string
	Mode    fs.FileMode
	Content io.Reader
	SHA256  string // hexadecimal
	// Fence, unless it is nil, is checked once all of Content has arrived.
	Fence *Fence
}

// AliasFix returns advice for a destination that is an address, to which ssh applies no settings of an alias.
func AliasFix(destination string) []string {
	host := destination[strings.LastIndex(destination, "@")+1:]
	if _, err := netip.ParseAddr(host); err != nil {
		return nil
	}
	return []string{"if you log in by an alias from your SSH configuration, write it in the host's field ssh, because hactl otherwise uses the address"}
}

// Tail keeps the last 4 KiB written to it, for error messages.
type Tail struct{ data []byte }

func (t *Tail) Write(p []byte) (int, error) {
	t.data = append(t.data, p...)
	t.data = t.data[max(0, len(t.data)-4096):]
	return len(p), nil
}

func (t *Tail) String() string {
	return strings.TrimSpace(strings.ReplaceAll(string(t.data), "\r", ""))
}
