package localbalancer

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"time"
)

const (
	// patience is how long a server may take to accept a connection before the next one is
	// tried as well. The first to accept gets the connection.
	patience = 250 * time.Millisecond
	// halfLimit is how long a connection may remain half closed.
	halfLimit = 10 * time.Second
)

// link is a client's connection with the one to a server.
type link struct{ client, server *net.TCPConn }

func (l *link) close() {
	_ = l.client.Close()
	_ = l.server.Close()
}

// forward connects a client with a server until one of them ends the connection.
func (a *Agent) forward(ctx context.Context, client *net.TCPConn, registration *server) {
	conn, to, err := connect(ctx, a.candidates(registration))
	if err != nil {
		a.warn("no API server can be reached: " + err.Error())
		_ = client.SetLinger(0) // a reset, which no client takes for an answer
		_ = client.Close()
		return
	}
	l := &link{client, conn}
	a.mu.Lock()
	to.links[l] = true
	a.mu.Unlock()
	defer func() {
		l.close()
		a.mu.Lock()
		delete(to.links, l)
		a.mu.Unlock()
	}()
	ended := make(chan error, 2)
	send := func(to, from *net.TCPConn) {
		_, err := io.Copy(to, from) // in the kernel: splice(2)
		ended <- errors.Join(err, to.CloseWrite())
	}
	go send(l.client, l.server)
	go send(l.server, l.client)
	err = <-ended
	if errors.Is(err, syscall.ETIMEDOUT) {
		// Its other connections find out for themselves: the kernel also gives one up when a busy
		// server takes no data from it.
		a.mu.Lock()
		to.health = max(to.health, doubtful)
		a.mu.Unlock()
	}
	if err != nil {
		return // which ends the other direction
	}
	half := time.Now().Add(halfLimit)
	_, _ = l.client.SetDeadline(half), l.server.SetDeadline(half)
	<-ended
}

// connect connects to the first server that accepts. It returns the errors of all if none
// does.
func connect(ctx context.Context, servers []*server) (*net.TCPConn, *server, error) {
	type attempt struct {
		conn net.Conn
		to   *server
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan attempt, len(servers))
	next := time.NewTimer(0)
	defer next.Stop()
	var failed []error
	for begun := 0; len(failed) < len(servers); {
		select {
		case <-next.C:
			if begun < len(servers) {
				s := servers[begun]
				go func() {
					conn, err := dial(ctx, "tcp", s.name)
					done <- attempt{conn, s, err}
				}()
				begun++
				next.Reset(patience)
			}
		case first := <-done:
			if first.err != nil {
				failed = append(failed, first.err)
				next.Reset(0)
				continue
			}
			go func() {
				for range begun - len(failed) - 1 {
					if late := <-done; late.err == nil {
						_ = late.conn.Close()
					}
				}
			}()
			return first.conn.(*net.TCPConn), first.to, nil
		}
	}
	return nil, nil, errors.Join(failed...)
}
