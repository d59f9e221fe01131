package restart

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/port/wait"
)

const (
	// openingSegments is more than a client sends for the TLS handshake and its first request.
	openingSegments = 6
	// openingPause is the longest pause of a client that is about to send its first request.
	openingPause = time.Second
	// openingLimit is how long a drain waits for such clients. Its rules last only a few seconds.
	openingLimit = 2 * time.Second
)

// awaitArrivals waits until the connections that a port has accepted have delivered their first
// request. A server that ends would not answer it, and its clients could not know that it is safe
// to send again.
func (r *Restarter) awaitArrivals(ctx context.Context, port string) error {
	if err := pass(ctx, settle); err != nil {
		return err
	}
	_ = wait.For(ctx, openingLimit, wait.Condition{What: "new connections have sent their requests", Check: func(ctx context.Context) (bool, string, error) {
		sockets, err := r.Host.Probe(ctx, "ss", "-Htni", "state", "established", "state", "syn-recv", "sport = :"+port)
		return err != nil || !slices.ContainsFunc(socket.FindAllStringSubmatch(string(sockets), -1), opening), "", nil
	}})
	return ctx.Err()
}

// socket matches the state, the unread bytes and the details of a socket; see ss(8).
var socket = regexp.MustCompile(`(?m)^(ESTAB|SYN-RECV) +(\d+) .*((?:\n[ \t].*)?)`)

func opening(s []string) bool {
	detail := func(name string) int { // ss leaves out those that are zero
		_, rest, _ := strings.Cut(s[3], " "+name+":")
		value, _, _ := strings.Cut(rest, " ")
		n, _ := strconv.Atoi(value)
		return n
	}
	unread, quiet := s[2] != "0", time.Duration(detail("lastrcv"))*time.Millisecond
	return detail("data_segs_in") < openingSegments && (unread || quiet < openingPause)
}
