package localbalancer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/machine/jobstatus"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// interval is the time between two looks at the servers and at the cluster's list,
	// shortened by up to a fifth so that nodes do not ask together.
	interval = 5 * time.Second
	// answerLimit is how long an answer may take.
	answerLimit = 3 * time.Second
	// downAfter is how long a server keeps its connections while it is not ready, or not listed.
	downAfter = 20 * time.Second
)

// health is what the last look at a server has found, the best first.
type health int

const (
	ready    health = iota
	doubtful        // not looked at yet, or not ready once
	failing         // not ready twice
	dead            // it does not answer
	foreign         // its certificate is not of this cluster: it gets no connection
)

// Agent is the balancer while it runs.
type Agent struct {
	Files host.Files
	// Registration is the address through which the node has joined. It is used while no
	// API server of the list can be reached, as before there is a list.
	Registration string
	// Prefer says that Registration is the API server of this node, which gets all connections
	// while it works.
	Prefer bool
	// API returns the API behind an address, see Access.
	API func(address string) kube.API
	// Report gets a line for each thing of interest.
	Report func(workflow.Kind, string)
	Now    func() time.Time

	conf []byte   // kubelet.conf when the clients were made
	self kube.API // the API through this balancer
	old  bool     // ListFile is not as the list

	mu      sync.Mutex
	last    string // the last warning
	servers []*server
}

// server is an API server, or the registration address, with its connections.
type server struct {
	Server
	name   string // the address to dial
	api    kube.API
	health health
	good   time.Time // when it was ready last, or first looked at
	links  map[*link]bool
}

func newServer(s Server) *server {
	return &server{Server: s, name: s.Address.String(), health: doubtful, links: map[*link]bool{}}
}

// Run reads the list, keeps it up to date and forwards the connections that l accepts, until
// ctx ends.
func (a *Agent) Run(ctx context.Context, l net.Listener) error {
	known, err := readList(ctx, a.Files)
	if err != nil {
		a.warn("starting without a list: " + err.Error())
	}
	for _, s := range known {
		a.servers = append(a.servers, newServer(s))
	}
	go a.follow(ctx, l.Addr().String())
	return a.accept(ctx, l)
}

// accept forwards the connections that l accepts until ctx ends.
func (a *Agent) accept(ctx context.Context, l net.Listener) error {
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	registration := &server{name: a.Registration, links: map[*link]bool{}}
	for {
		client, err := l.Accept()
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		case err != nil: // such as too many open files
			a.warn("cannot accept a connection: " + err.Error())
			time.Sleep(100 * time.Millisecond)
		default:
			go a.forward(ctx, client.(*net.TCPConn), registration)
		}
	}
}

// follow looks at the servers and at the cluster's list until ctx ends.
func (a *Agent) follow(ctx context.Context, own string) {
	for ctx.Err() == nil {
		a.look(ctx, own)
		select {
		case <-ctx.Done():
		case <-time.After(interval - rand.N(interval/5)):
		}
	}
}

// look looks at all servers and at the cluster's list, once. It reads the list through the
// balancer itself, as any client.
func (a *Agent) look(ctx context.Context, own string) {
	a.login(ctx, own)
	var looks sync.WaitGroup
	for _, s := range a.all() {
		looks.Go(func() { a.check(ctx, s) })
	}
	looks.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, answerLimit)
		defer cancel()
		servers, err := ask(ctx, a.self)
		if err == nil {
			err = a.replace(ctx, servers)
		}
		if kube.Temporary(err) { // the API's failure, not the agent's
			jobstatus.Note(ctx, nil)
		} else {
			jobstatus.Note(ctx, err)
		}
		switch {
		case err == nil:
			a.warn("") // the next one is new
		case ctx.Err() != context.Canceled:
			a.warn("the list of API servers stays as it is: " + err.Error())
		}
	})
	looks.Wait()
	a.closeFailed()
}

// login makes new clients if the kubelet has another kubeconfig than before. The client
// certificate in another file is read again by the clients.
func (a *Agent) login(ctx context.Context, own string) {
	conf, err := nodefiles.ReadIfExists(ctx, a.Files, kubeletConf)
	changed := err == nil && !bytes.Equal(conf, a.conf)
	if changed || a.self == nil {
		a.conf, a.self = conf, a.API(own)
	}
	for _, s := range a.all() {
		if changed || s.api == nil {
			s.api = a.API(s.name)
		}
	}
}

func (a *Agent) all() []*server {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.servers)
}

// check asks a server whether it is ready.
func (a *Agent) check(ctx context.Context, s *server) {
	found := kube.Probe(ctx, s.api, answerLimit)
	if ctx.Err() != nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	before := s.health
	if s.health = judge(before, found); s.health == ready || s.good.IsZero() {
		s.good = a.Now()
	}
	if (s.health == ready) != (before == ready) {
		text := s.name + " is ready"
		if found.Err != nil {
			text = s.name + " is not ready: " + found.Err.Error()
		}
		a.Report(workflow.Progress, text)
	}
}

// judge returns the health of a server after a probe, which orders the servers for new connections.
func judge(before health, found kube.Readiness) health {
	var untrusted *tls.CertificateVerificationError
	switch {
	case found.State == kube.Ready:
		return ready
	case errors.As(found.Err, &untrusted):
		return foreign
	case found.State == kube.Down && kube.Unreachable(found.Err):
		return dead
	case before == ready:
		return doubtful
	}
	return failing
}

// replace makes the list that of the cluster, and writes it if that changes it.
func (a *Agent) replace(ctx context.Context, addresses []netip.AddrPort) error {
	a.mu.Lock()
	now, changes := a.Now().UTC(), []string(nil)
	a.servers = slices.DeleteFunc(a.servers, func(s *server) bool {
		switch listed := slices.Contains(addresses, s.Address); {
		case listed && s.Left != nil:
			s.Left, changes = nil, append(changes, "+"+s.name)
		case !listed && s.Left == nil:
			s.Left, changes = &now, append(changes, "-"+s.name)
		case !listed && now.Sub(*s.Left) > keepLeft:
			changes = append(changes, s.name+" forgotten")
			return len(s.links) == 0
		}
		return false
	})
	for _, address := range addresses {
		if !slices.ContainsFunc(a.servers, func(s *server) bool { return s.Address == address }) {
			a.servers, changes = append(a.servers, newServer(Server{Address: address})), append(changes, "+"+address.String())
		}
	}
	var servers []Server
	for _, s := range a.servers {
		servers = append(servers, s.Server)
	}
	a.mu.Unlock()
	if len(changes) > 0 {
		a.Report(workflow.Progress, fmt.Sprintf("%d API servers: %s", len(addresses), strings.Join(changes, " ")))
	} else if !a.old {
		return nil
	}
	err := writeList(ctx, a.Files, servers)
	a.old = err != nil // the next look tries again
	return err
}

// candidates returns the servers in the order in which a new connection tries them. Those
// of equal health come in any order, which spreads the connections of all nodes.
func (a *Agent) candidates(registration *server) []*server {
	a.mu.Lock()
	defer a.mu.Unlock()
	listed, left := []*server(nil), []*server(nil)
	for _, i := range rand.Perm(len(a.servers)) {
		switch s := a.servers[i]; {
		case s.health == foreign:
		case s.Left != nil:
			left = append(left, s)
		default:
			listed = append(listed, s)
		}
	}
	for _, l := range [][]*server{listed, left} {
		slices.SortStableFunc(l, func(x, y *server) int { return cmp.Compare(x.health, y.health) })
	}
	own := slices.IndexFunc(listed, func(s *server) bool { return a.Prefer && s.name == registration.name && s.health <= doubtful })
	if own > 0 {
		s := listed[own]
		listed = slices.Insert(slices.Delete(listed, own, own+1), 0, s)
	}
	return slices.Concat(listed, []*server{registration}, left)
}

// closeFailed closes the connections to servers that have not been ready or listed for long. A server
// that stalls or ends may still answer what it has, and to move all its clients could slow the next
// one down. It closes none while no server is ready.
func (a *Agent) closeFailed() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.ContainsFunc(a.servers, func(s *server) bool { return s.Left == nil && s.health == ready }) {
		return
	}
	for _, s := range a.servers {
		gone := s.Left != nil && a.Now().Sub(*s.Left) >= downAfter
		if gone || s.health == foreign || s.health >= failing && a.Now().Sub(s.good) >= downAfter {
			for l := range s.links {
				l.close()
			}
		}
	}
}

// warn reports a warning, if there is one, unless it repeats the last one.
func (a *Agent) warn(text string) {
	a.mu.Lock()
	again := a.last == text
	a.last = text
	a.mu.Unlock()
	if !again && text != "" {
		a.Report(workflow.Warning, text)
	}
}
