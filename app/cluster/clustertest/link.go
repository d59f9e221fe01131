package clustertest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Operator is the machine that runs hactl cluster. It implements remote.Dialer.
type Operator struct {
	World *World
	// Neighbor has further machines that the operator can reach; it may be nil.
	Neighbor *World
	// Offline fails new connections.
	Offline bool

	// awake is open while the machine sleeps.
	awake chan struct{}
	links []*link
}

// link is a connection.
type link struct {
	operator *Operator
	machine  *Machine
	broken   chan struct{}
}

// Dial connects to the machine with that address.
func (o *Operator) Dial(ctx context.Context, destination string) (remote.Conn, error) {
	o.stayAwake()
	if o.Neighbor != nil && o.Neighbor.byAddress[destination] != nil {
		return (&Operator{World: o.Neighbor}).Dial(ctx, destination)
	}
	o.World.mu.Lock()
	defer o.World.mu.Unlock()
	m := o.World.byAddress[destination]
	if m != nil && m.Off {
		m = o.World.answersAt(destination)
	}
	if m == nil || m.Off || o.Offline {
		return nil, fmt.Errorf("%w: no route to host", remote.ErrSilent)
	}
	if m.Logins++; m.LoginError != nil {
		return nil, m.LoginError
	}
	l := &link{operator: o, machine: m, broken: make(chan struct{})}
	m.links[l] = true
	o.links = append(o.links, l)
	return l, nil
}

// Cut breaks the operator's connections without a word to the hosts, whose commands go on.
// Call it within World.Before.
func (o *Operator) Cut() {
	for _, m := range o.World.Machines {
		for l := range m.links {
			if l.operator == o {
				l.cut()
			}
		}
	}
}

func (l *link) cut() {
	if l.machine.links[l] {
		delete(l.machine.links, l)
		close(l.broken)
	}
}

func (l *link) Close() {
	l.operator.World.mu.Lock()
	defer l.operator.World.mu.Unlock()
	l.cut()
}

// ErrStall makes a host stop answering one exchange; see Machine.Hinder.
var ErrStall = errors.New("the host has stalled")

// stallLimit keeps a test of a client without any time limit from hanging.
const stallLimit = 4 * time.Hour

func (l *link) hinder(ctx context.Context, exchange string) (err error) {
	l.operator.stayAwake()
	defer l.operator.stayAwake()
	l.operator.World.mu.Lock()
	if l.machine.Hinder != nil {
		err = l.machine.Hinder(exchange)
	}
	l.operator.World.mu.Unlock()
	if !errors.Is(err, ErrStall) {
		return err
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(stallLimit):
		return err
	}
}

func (l *link) Put(ctx context.Context, f remote.File) error {
	if err := l.hinder(ctx, "put "+f.Path); err != nil {
		return err
	}
	content, err := io.ReadAll(f.Content)
	l.operator.World.mu.Lock()
	defer l.operator.World.mu.Unlock()
	l.machine.Received = append(l.machine.Received, string(content))
	switch {
	case !l.machine.links[l]:
		return remote.ErrDisconnected
	case l.machine.DiskFull:
		return faults.CodeFailed.Fault("cannot write "+f.Path, errors.New("no space left on device"), "check that its file system is writable and has room")
	case err != nil || Sum(string(content)) != f.SHA256:
		return errors.New("the content arrived damaged")
	case !l.machine.accepts(f.Fence):
		return remote.ErrFenced
	}
	l.machine.Disk[f.Path], l.machine.Modes[f.Path] = string(content), fmt.Sprintf("%04o", f.Mode)
	return nil
}

// Sum returns a SHA-256 in hexadecimal.
func Sum(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }

func (l *link) Run(ctx context.Context, c remote.Command) (int, error) {
	if err := l.hinder(ctx, strings.Join(c.Argv, " ")); err != nil {
		return 0, err
	}
	w := l.operator.World
	w.mu.Lock()
	if !l.machine.links[l] {
		w.mu.Unlock()
		return 0, remote.ErrDisconnected
	}
	if !l.machine.accepts(c.Fence) {
		w.mu.Unlock()
		return 0, remote.ErrFenced
	}
	w.Calls = append(w.Calls, c.Argv)
	if slices.Contains(c.Argv, "hold") {
		defer l.operator.awaitWaking()
		defer w.mu.Unlock()
		return l.hold(c)
	}
	defer l.operator.stayAwake()
	if slices.Contains(c.Argv, "try-network") {
		defer w.mu.Unlock()
		return l.tryNetwork(c)
	}
	p := &process{World: w, m: l.machine, argv: c.Argv}
	if c.Stdin != nil {
		p.stdin, _ = io.ReadAll(c.Stdin)
		p.m.Received = append(p.m.Received, string(p.stdin))
	}
	var stdout bytes.Buffer
	exit := make(chan int, 1)
	go func() {
		defer w.mu.Unlock()
		code := p.run(&stdout)
		if p.recorded {
			w.changed(p.m.Hostname + ": " + p.line())
		}
		if l.machine.links[l] {
			exit <- code
		}
	}()
	select {
	case <-l.broken:
		return 0, remote.ErrDisconnected
	case code := <-exit:
		_, err := stdout.WriteTo(c.Stdout)
		return code, err
	}
}

// hold is hactl node hold. After a broken connection, its lock lasts until heartbeats are missed.
func (l *link) hold(c remote.Command) (code int, err error) {
	w, m, holder := l.operator.World, l.machine, c.Argv[len(c.Argv)-1]
	if m.holder != "" {
		return writeError(c.Stdout, refusal("the cluster is held by "+m.holder), nodeinfo.ReasonHeld), nil
	}
	m.holder = holder
	boot := m.BootID
	ended, lapsed := make(chan struct{}), make(chan struct{})
	m.lapse = func() { close(lapsed) }
	m.heldOver = l
	release := func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if m.BootID == boot && m.heldOver == l {
			m.holder = ""
		}
	}
	w.mu.Unlock()
	defer w.mu.Lock()
	fmt.Fprintln(c.Stdout, `{"type":"event","phase":"hold","kind":"finished"}`)
	go func() {
		_, _ = io.Copy(io.Discard, c.Stdin)
		close(ended)
	}()
	select {
	case <-l.broken:
		time.AfterFunc(nodeinfo.HeartbeatLimit, release)
		return 0, remote.ErrDisconnected
	case <-lapsed:
		return writeError(c.Stdout, faults.CodeTimeout.Fault("no heartbeat", nil), ""), nil
	case <-ended:
		release()
		fmt.Fprintln(c.Stdout, `{"type":"result","result":{}}`)
		return 0, nil
	}
}
