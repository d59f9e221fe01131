package load

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// Class is the kind of a failure.
type Class string

// The classes.
const (
	// LeaderMove is a write that etcd has dropped while its leader moved. It needs LeaderMoved.
	LeaderMove Class = "leader-move"
	// Unconnected means that the client got no connection to an API server.
	Unconnected Class = "unconnected"
	// Cut means that the connection ended before the answer.
	Cut Class = "cut"
	// Late means that the connection stayed open, but the client's patience ended.
	Late Class = "late"
	// Rejected means that the API server answered with an error.
	Rejected Class = "rejected"
)

// Failure is a failed request.
type Failure struct {
	At     time.Time
	Took   time.Duration
	Method string
	// Client is 0 for the one with a connection for each request, and 1 for the one with HTTP/2.
	Client int
	Class  Class
	// Server is the node name in the API server's certificate, and Port the client's end of the
	// connection, as a balancer logs it. They are empty without a connection.
	Server, Port string
	// During has the last Note before the request, and those while it ran.
	During []string
	Err    error
}

// String returns the failure in one line.
func (f Failure) String() string {
	about := []string{string(f.Class)}
	if f.Server != "" {
		about = append(about, "to "+f.Server+" from port "+f.Port)
	}
	if len(f.During) > 0 {
		about = append(about, "during "+strings.Join(f.During[:min(len(f.During), 4)], " / "))
	}
	return fmt.Sprintf("%s after %s: %s by client %d (%s): %v", f.At.Format("15:04:05.000"), f.Took.Round(time.Millisecond),
		f.Method, f.Client, strings.Join(about, "; "), f.Err)
}

// route is where a request went last: HTTP/2 repeats one that a server is known not to have read.
type route struct {
	mu           sync.Mutex
	server, port string
}

func (r *route) trace() *httptrace.ClientTrace {
	set := func(server, port string) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.server, r.port = server, port
	}
	return &httptrace.ClientTrace{
		GetConn: func(string) { set("", "") },
		GotConn: func(got httptrace.GotConnInfo) {
			_, port, _ := net.SplitHostPort(got.Conn.LocalAddr().String())
			set(NodeOf(got.Conn.(*tls.Conn).ConnectionState().PeerCertificates[0].DNSNames), port)
		},
	}
}

// NodeOf returns the node among the DNS names in an API server's certificate.
func NodeOf(names []string) string {
	i := slices.IndexFunc(names, func(n string) bool { return !strings.HasPrefix(n, "kubernetes") && !strings.Contains(n, ".") })
	if i < 0 {
		return "an unnamed server"
	}
	return names[i]
}

type note struct {
	at   time.Time
	text string
}

// Note records what is being done to the cluster from now on.
func (l *Load) Note(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notes = append(l.notes, note{time.Now(), text})
}

// LeaderMoved records that etcd has just got another leader.
func (l *Load) LeaderMoved() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.moves = append(l.moves, time.Now())
}

// election is how long before a new leader is seen a write can be lost: etcd's longest election
// timeout, and the time to notice the result.
const election = 3 * time.Second

var (
	dropped = regexp.MustCompile("deadline exceeded|etcdserver: (request timed out|leader changed)|raft proposal dropped")
	status  = regexp.MustCompile(`^\d{3} `)
)

// explain sets the class of a failure, and what happened meanwhile.
func explain(f Failure, notes []note, moves []time.Time) Failure {
	for _, n := range notes {
		switch {
		case n.at.Before(f.At):
			f.During = []string{n.text}
		case n.at.Before(f.At.Add(f.Took)):
			f.During = append(f.During, n.text)
		}
	}
	moved := slices.ContainsFunc(moves, func(at time.Time) bool { return at.After(f.At) && at.Sub(f.At) < election })
	switch text := f.Err.Error(); {
	case f.Server == "":
		f.Class = Unconnected
	case f.Method != http.MethodGet && moved && dropped.MatchString(text):
		f.Class = LeaderMove
	case status.MatchString(text):
		f.Class = Rejected
	case strings.Contains(text, "deadline exceeded"):
		f.Class = Late
	default:
		f.Class = Cut
	}
	return f
}

// Classes counts the failures of each class.
func (r Report) Classes() map[Class]int {
	counts := map[Class]int{}
	for _, f := range r.Failures {
		counts[f.Class]++
	}
	return counts
}
