package cri

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"strings"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/faults"
)

// The reasons why a runtime cannot be reached.
var (
	// ErrNoSocket means that the socket does not exist.
	ErrNoSocket = errors.New("the socket does not exist")
	// ErrRefused means that the socket exists, but nothing listens on it.
	ErrRefused = errors.New("nothing listens on this socket")
	// ErrNoAnswer means that the socket accepts connections, but nothing
	// answers in time.
	ErrNoAnswer = errors.New("the socket accepts connections, but nothing answers in time")
	// ErrNoCRI means that a runtime answers, but does not serve CRI v1.
	ErrNoCRI = errors.New("the runtime answers, but its CRI v1 service is not enabled")
	// ErrDenied means that the user may not use the socket.
	ErrDenied = fmt.Errorf("the socket cannot be used: %w", fs.ErrPermission)
	// errLost means that the connection broke before or during a call.
	errLost = errors.New("the connection to the runtime broke")
)

// SocketError reports that a runtime cannot be reached through its socket. It
// wraps one of ErrNoSocket, ErrRefused, ErrNoAnswer, ErrNoCRI, ErrDenied and
// errLost.
type SocketError struct {
	Socket string // with its scheme
	Reason error  // one of the reasons above
	Err    error  // the error of the system or the runtime, may be nil
}

// Error returns the socket and the reason.
func (e *SocketError) Error() string {
	s := e.Socket + ": " + e.Reason.Error()
	if e.Err != nil && errors.Is(e.Reason, errLost) {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns the reason and the cause.
func (e *SocketError) Unwrap() []error {
	if e.Err == nil {
		return []error{e.Reason}
	}
	return []error{e.Reason, e.Err}
}

// Fix returns how to make the runtime answer.
func (e *SocketError) Fix() []string {
	unit := unitOf(e.Socket)
	const elsewhere = "if the runtime listens elsewhere, name its socket: --cri-socket unix:///path/to/its.sock"
	switch e.Reason {
	case ErrNoSocket:
		if e.Socket == DefaultSocket {
			return []string{"install containerd, or start it: hactl node prepare", elsewhere}
		}
		return []string{
			fmt.Sprintf("install %s, or start it: systemctl enable --now %s", unit, unit),
			elsewhere,
		}
	case ErrRefused:
		return []string{
			"start it: systemctl restart " + unit,
			"if it does not stay up, see why: journalctl -u " + unit + " -n 50",
			elsewhere,
		}
	case ErrNoCRI:
		if unit == "containerd" {
			return []string{
				`in /etc/containerd/config.toml take "cri" out of disabled_plugins`,
				"then: systemctl restart containerd",
			}
		}
		return []string{"use a version of the runtime that serves CRI v1", elsewhere}
	case ErrDenied:
		return []string{"run hactl as root"}
	default:
		return []string{
			"see what it is doing: systemctl status " + unit + " && journalctl -u " + unit + " -n 50",
			"then restart it: systemctl restart " + unit,
		}
	}
}

// unitOf returns the likely service of a socket.
func unitOf(socket string) string {
	switch path.Base(socket) {
	case "crio.sock":
		return "crio"
	case "cri-dockerd.sock":
		return "cri-docker"
	default:
		return "containerd"
	}
}

// AmbiguousError reports that the machine has several runtimes, and that none of
// them was chosen.
type AmbiguousError struct {
	Sockets []string // with their scheme
}

// Error lists the sockets.
func (e *AmbiguousError) Error() string {
	return "there are several container runtimes on this machine: " + strings.Join(e.Sockets, ", ")
}

// Fix returns the flag for each of the sockets.
func (e *AmbiguousError) Fix() []string {
	var fixes []string
	for _, s := range e.Sockets {
		fixes = append(fixes, "to use this one: --cri-socket "+s)
	}
	return fixes
}

// Code returns faults.CodeUsage.
func (e *AmbiguousError) Code() faults.Code { return faults.CodeUsage }

// explain turns the error of a call into a *SocketError if the runtime could not
// be reached. dialed is the error of the last dial, nil if it succeeded.
func explain(socket string, err, dialed error) error {
	lost := func(reason error) error { return &SocketError{Socket: socket, Reason: reason, Err: err} }
	s, ok := status.FromError(err)
	if !ok {
		return err
	}
	switch s.Code() {
	case codes.Unimplemented:
		// A missing method is left to the caller.
		if strings.Contains(s.Message(), "unknown service") {
			return lost(ErrNoCRI)
		}
	case codes.Unavailable:
		return lost(dialReason(dialed))
	}
	return err
}

func dialReason(err error) error {
	var timeout net.Error
	switch {
	case err == nil:
		return errLost
	case errors.Is(err, fs.ErrNotExist):
		return ErrNoSocket
	case errors.Is(err, fs.ErrPermission):
		return ErrDenied
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ENOTSOCK):
		return ErrRefused
	case errors.Is(err, os.ErrDeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return ErrNoAnswer
	default:
		return errLost
	}
}
