// Package listeners finds out whether a TCP port of this host is free, and which
// processes listen on it.
package listeners

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"regexp"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

// limit is how long ss may take.
const limit = 15 * time.Second

// Try listens on an address ("0.0.0.0:6443") for a moment. The error says why
// that is not possible (errors.Is syscall.EADDRINUSE).
func Try(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return l.Close()
}

// Listener is a process that listens.
type Listener struct {
	Name string // as the kernel keeps it, 15 bytes at most
	PID  string
}

var process = regexp.MustCompile(`\("([^"]+)",pid=(\d+)`)

// Find returns the processes that listen on the port, as far as ss knows them.
func Find(ctx context.Context, h host.Commands, port int) []Listener {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	out, err := h.Probe(ctx, "ss", "-Hltnp", fmt.Sprintf("sport = :%d", port))
	if err != nil {
		return nil
	}
	var list []Listener
	for _, m := range process.FindAllStringSubmatch(string(out), -1) {
		list = append(list, Listener{Name: m[1], PID: m[2]})
	}
	return slices.Compact(list)
}

// HowToFind says how to find out who listens on the port.
func HowToFind(port int) string {
	return fmt.Sprintf("find out who listens, and stop it: ss -ltnp 'sport = :%d'", port)
}

// Unusable returns the fault of a port that cannot be used, although no
// process is known to listen on it.
func Unusable(port int, err error) *faults.Fault {
	if errors.Is(err, fs.ErrPermission) {
		return faults.CodePreflight.Fault(fmt.Sprintf("port %d may not be used", port), err, "run hactl as root")
	}
	return faults.CodePreflight.Fault(fmt.Sprintf("port %d cannot be used", port), err, HowToFind(port))
}
