// Package trynetwork lets hosts try the network between them before they have any software: each
// listens where its components will, and sends to the others. It changes no setting.
//
// The hosts must keep step, so each reads its input in three parts: a line with its Order, then an
// empty line when all listen, and the end of the input when all have sent.
package trynetwork

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/netip"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
)

// The names of the phases. Each reports that it has finished.
const (
	Listen = "listen"
	Send   = "send"
)

const (
	orderLimit = 1 << 20 // bytes
	// stepLimit is how long a host waits for the others, so that an abandoned one frees its ports.
	stepLimit = 2 * time.Minute
	// flight is how long a datagram may still be on its way when its sender has reported.
	flight = 100 * time.Millisecond
)

// Order is what one host does.
type Order struct {
	// Token marks the datagrams of this trial.
	Token   string     `json:"token"`
	Address netip.Addr `json:"address"`
	// Listen are the TCP ports to listen on. A host whose components run must get none.
	Listen []uint16 `json:"listen,omitempty"`
	// Hear says which datagrams to wait for: those for a UDP port, or firewall.VRRP.
	Hear  []firewall.Opening `json:"hear,omitempty"`
	Peers []Peer             `json:"peers,omitempty"`
	// Unicast sends VRRP to each peer instead of its multicast group.
	Unicast bool `json:"unicast,omitempty"`
	// Free is an address that no machine may have.
	Free netip.Addr `json:"free,omitzero"`
	// Patience is how long a path may take to work.
	Patience time.Duration `json:"patience"`
}

// Peer is a host to send to.
type Peer struct {
	Address netip.Addr         `json:"address"`
	TCP     []uint16           `json:"tcp,omitempty"`
	Send    []firewall.Opening `json:"send,omitempty"`
	// Running says that its components have the ports, so a refusal may only mean that one is down.
	Running bool `json:"running,omitempty"`
}

// Traffic is one kind of traffic to or from a peer.
type Traffic struct {
	Peer netip.Addr `json:"peer"`
	// What is "6443/tcp", "vrrp" or FullSize.
	What firewall.Opening `json:"what"`
	// Error says why it has failed.
	Error string `json:"error,omitempty"`
}

// FullSize stands for packets as large as the MTU.
const FullSize firewall.Opening = "full-size packets"

// Report is what a host has seen.
type Report struct {
	// Failed is what it could not send, and Heard are the datagrams that it got.
	Failed []Traffic `json:"failed,omitempty"`
	Heard  []Traffic `json:"heard,omitempty"`
	// Taken says what has answered at the address that should be free.
	Taken string `json:"taken,omitempty"`
	// Firewall is the one that is on, and Filters describe it, or other rules that drop packets.
	Firewall firewall.Kind `json:"firewall,omitempty"`
	Filters  []string      `json:"filters,omitempty"`
}

// Text writes a line for each finding.
func (r *Report) Text(w io.Writer) error {
	p := report.To(w)
	for _, t := range r.Failed {
		p.Line("failed: %s to %s: %s", t.What, t.Peer, t.Error)
	}
	for _, t := range r.Heard {
		p.Line("heard: %s from %s", t.What, t.Peer)
	}
	if r.Taken != "" {
		p.Line("taken: %s", r.Taken)
	}
	return p.Err
}

// Task is what the phases work from.
type Task struct {
	Host   host.Host
	Input  io.Reader
	Report Report

	lines   *bufio.Scanner
	order   Order
	sockets []io.Closer
	hearing sync.WaitGroup
	mu      sync.Mutex // guards Report
}

// Phases is one host's part in a trial.
func Phases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{Name: Listen, Title: "listen on the ports of this host's role", Apply: listen, Undo: closeAll},
		{Name: Send, Title: "send to the other hosts", Apply: send},
		{Name: "end", Title: "wait for the other hosts", Apply: func(ctx context.Context, t *Task) error {
			if _, err := t.next(ctx); !errors.Is(err, io.EOF) && err != nil {
				return err
			}
			time.Sleep(flight)
			return closeAll(ctx, t)
		}},
	}
}

// next returns the next line of the input, or io.EOF.
func (t *Task) next(ctx context.Context) ([]byte, error) {
	if t.lines == nil {
		t.lines = bufio.NewScanner(t.Input)
		t.lines.Buffer(nil, orderLimit)
	}
	scanned := make(chan bool, 1)
	go func() { scanned <- t.lines.Scan() }() // a read cannot be ended
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-time.After(stepLimit):
		return nil, faults.CodeTimeout.Fault("standard input was silent for "+stepLimit.String(), nil, "run the same command again")
	case more := <-scanned:
		if more {
			return t.lines.Bytes(), nil
		}
	}
	return nil, errors.Join(t.lines.Err(), io.EOF)
}

func (t *Task) readOrder(ctx context.Context) error {
	line, err := t.next(ctx)
	if err == nil {
		err = json.Unmarshal(line, &t.order)
	}
	if err != nil || !t.order.Address.IsValid() || t.order.Token == "" {
		return faults.CodeUsage.Fault("standard input does not begin with the order of a trial, in one line of at most 1 MiB", err,
			"let hactl cluster apply run this command")
	}
	return nil
}

func closeAll(_ context.Context, t *Task) error {
	for _, s := range t.sockets {
		_ = s.Close() // nothing was written that could be lost
	}
	t.hearing.Wait()
	return nil
}
