package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// holdFile is not the lock of node commands, which the holder goes on to run. It has the holder, and in a second
// line the ID of the process.
const holdFile = "/run/hactl-operator.lock"

// HoldInput is what Hold needs from its caller.
type HoldInput struct {
	// Holder is shown to other operators.
	Holder string
	// Heartbeats is read until it ends, even after Hold has returned.
	Heartbeats io.Reader

	file string // in place of holdFile
}

// Hold keeps other operators from holding this machine until the heartbeats end or pause for
// 30 s. Its only event says that it has the lock.
func Hold(ctx context.Context, a *app.App, in HoldInput, notify func(workflow.Event)) (*MaintenanceResult, error) {
	name, err := a.Hostname()
	if err != nil {
		return nil, err
	}
	local := host.NewLocal("")
	defer local.Close()
	release, err := local.Lock(ctx, cmp.Or(in.file, holdFile), fmt.Sprintf("%s\n%d", textfile.Foreign(in.Holder), os.Getpid()))
	var locked *host.LockedError
	if errors.As(err, &locked) {
		return nil, &nodeinfo.ReasonError{Reason: nodeinfo.ReasonHeld, Err: faults.CodeUnsafe.Fault(
			"another operator is changing the cluster: "+locked.Holder, nil,
			"wait until that run has ended; one that has lost its connection lets go after "+nodeinfo.HeartbeatLimit.String())}
	}
	if err != nil {
		return nil, faults.CodeFailed.Fault("cannot lock this machine", err, "run the same command as root")
	}
	defer func() { _ = release() }() // the end of the process does the same
	notify(workflow.Event{Phase: "hold", Kind: workflow.Finished, At: a.Now(), Reason: "holding " + name})
	if err := followHeartbeats(ctx, in.Heartbeats); err != nil {
		return nil, err
	}
	return &MaintenanceResult{Node: name, State: "released"}, nil
}

// isHeld does not try the lock, which would make a cluster command fail that begins at that moment.
func isHeld(ctx context.Context, m *app.Machine, file string) bool {
	text, _ := m.Host.ReadFile(ctx, file) // no file, no holder
	_, process, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
	return process != "" && m.HasLock(ctx, process)
}

func followHeartbeats(ctx context.Context, r io.Reader) error {
	buffer, read := make([]byte, 512), make(chan error, 1)
	for {
		go func() {
			_, err := r.Read(buffer)
			read <- err
		}()
		select {
		case err := <-read:
			if err != nil { // however the input has ended
				return nil
			}
		case <-time.After(nodeinfo.HeartbeatLimit):
			return faults.CodeTimeout.Fault("no heartbeat for "+nodeinfo.HeartbeatLimit.String()+", so the lock is released", nil,
				"write a line to standard input more often")
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
