//go:build linux

package main

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// entry is one line of the log.
type entry struct {
	Time    time.Time `json:"time"`
	Fault   int       `json:"fault,omitempty"` // the number of the fault during which it happened
	What    string    `json:"what"`
	Node    string    `json:"node,omitempty"`
	Text    string    `json:"text,omitempty"`
	Code    *int      `json:"code,omitempty"` // the exit code of a command
	Seconds float64   `json:"seconds,omitempty"`
	Plan    *fault    `json:"plan,omitempty"`
	Result  *result   `json:"result,omitempty"`
}

// journal writes the log of a run to a file, one JSON object per line. It is
// safe for concurrent use. It contains no secrets: commands are logged without
// arguments.
type journal struct {
	mu    sync.Mutex
	out   io.WriteCloser
	now   func() time.Time
	fault int
	err   error
}

// openJournal appends to the file. The caller must close the journal.
func openJournal(name string) (*journal, error) {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	return &journal{out: file, now: time.Now}, nil
}

// beginFault logs a fault. Later entries belong to it.
func (j *journal) beginFault(f fault) {
	j.mu.Lock()
	j.fault = f.Number
	j.mu.Unlock()
	j.write(entry{What: "fault", Node: f.Node, Text: f.String(), Plan: &f})
}

// write logs an entry with the time and the number of the fault.
func (j *journal) write(e entry) {
	j.mu.Lock()
	defer j.mu.Unlock()
	e.Time, e.Fault = j.now().UTC(), j.fault
	line, err := json.Marshal(e)
	if err == nil {
		_, err = j.out.Write(append(line, '\n'))
	}
	j.err = errors.Join(j.err, err)
}

// event logs something that happened to a node.
func (j *journal) event(node, what, text string) {
	j.write(entry{Node: node, What: what, Text: text})
}

// close also returns the errors of earlier writes.
func (j *journal) close() error { return errors.Join(j.err, j.out.Close()) }
