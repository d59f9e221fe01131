package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/shell"
)

// queryTimeout limits commands that only read. All others end only if they make no progress; see Patient.
const queryTimeout = 3 * time.Minute

// Call is a command for a host. If its program is "hactl", it runs this version, with JSON output.
type Call struct {
	Argv  []string
	Stdin io.Reader // may be nil
	// Events gets the progress of hactl; it may be nil.
	Events func(Event)
	// Harmless says that even a run which has been overtaken may send it.
	Harmless bool
	// MaxAnswer replaces the constant of that name, unless it is zero.
	MaxAnswer int
}

// ExitError is a command that has ended with another exit code than 0.
type ExitError struct {
	Fault  *faults.Fault
	Status int
	// Reason is one of package nodeinfo, or "".
	Reason string
	// HasResult means that hactl has finished, and its exit code only judges the result.
	HasResult bool
}

func (e *ExitError) Error() string { return e.Fault.Error() }
func (e *ExitError) Unwrap() error { return e.Fault }

// Exit returns the ExitError in err, or the zero value.
func Exit(err error) ExitError {
	if e, ok := errors.AsType[*ExitError](err); ok {
		return *e
	}
	return ExitError{}
}

// Run returns the result of hactl, or the standard output of another program, also with an
// *ExitError. Other errors include remote.ErrSilent, remote.ErrDisconnected, ErrHeld and ErrOvertaken.
func (h *Host) Run(ctx context.Context, call Call) (out []byte, err error) {
	if call.Harmless {
		return h.run(ctx, call, nil)
	}
	err = h.change(ctx, func(fence *remote.Fence) (err error) {
		out, err = h.run(ctx, call, fence)
		return err
	})
	return out, err
}

// change is the way of each change to a host. A fleet without the lock has no fence.
func (h *Host) change(ctx context.Context, send func(*remote.Fence) error) error {
	h.fleet.changesBegun.Add(1)
	defer h.fleet.changesEnded.Add(1)
	if f := h.fleet.fence.Load(); f != nil {
		return f.pass(ctx, h, send)
	}
	return send(nil)
}

func (h *Host) run(ctx context.Context, call Call, fence *remote.Fence) ([]byte, error) {
	ctx, abandon := context.WithCancelCause(ctx)
	defer abandon(nil)
	out := &output{isJSON: call.Argv[0] == "hactl", events: call.Events, overflow: abandon, origin: h.Origin(), limit: call.MaxAnswer}
	command := remote.Command{Argv: call.Argv, Stdin: call.Stdin, Stdout: out, Stderr: &out.stderr, Fence: fence}
	if out.isJSON {
		command.Argv = slices.Concat([]string{h.Program(), "--output=json"}, call.Argv[1:])
	}
	var status int
	err := h.use(ctx, func(c remote.Conn) (err error) {
		status, err = c.Run(ctx, command)
		return err
	})
	if err != nil {
		return nil, err
	}
	return out.outcome(call.Argv, status)
}

// Query is Run for a command that only reads: it has a time limit, and a result counts as success.
func (h *Host) Query(ctx context.Context, call Call) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, queryTimeout, fmt.Errorf("%w within %s", remote.ErrSilent, queryTimeout))
	defer cancel()
	call.Harmless = true
	out, err := h.Run(ctx, call)
	if errors.Is(err, remote.ErrDisconnected) && call.Stdin == nil {
		out, err = h.Run(ctx, call)
	}
	if Exit(err).HasResult {
		return out, nil
	}
	return out, err
}

// Ask runs a command of hactl that only reads, and decodes its result.
func Ask[T any](ctx context.Context, h *Host, args ...string) (*T, error) {
	data, err := h.Query(ctx, Call{Argv: append([]string{"hactl"}, args...)})
	if err != nil {
		return nil, err
	}
	result := new(T)
	if err := json.Unmarshal(data, result); err != nil {
		return nil, fmt.Errorf("read the result of hactl %s: %w", shell.Quote(args...), err)
	}
	return result, nil
}
