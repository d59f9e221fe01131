package loadbalancer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
)

// takeUpLimit is how long a program may need for its new file.
const takeUpLimit = 10 * time.Second

// waitForReload waits until the program works with its new file. HAProxy and nginx
// start new workers for it; if these cannot start, the old ones go on with
// the old file, and the service manager calls the reload a success.
func (t *Task) waitForReload(ctx context.Context, before []string) error {
	if len(before) == 0 {
		return nil // it has no workers, or they cannot be listed
	}
	err := wait.For(ctx, takeUpLimit, wait.Condition{
		What: string(t.Program) + " has loaded its new configuration",
		Check: func(ctx context.Context) (bool, string, error) {
			if text := t.property(ctx, "StatusText"); strings.HasPrefix(text, "Reload failed") {
				return false, "", t.notReloaded(errors.New(text))
			}
			return t.hasNewWorker(ctx, before), "only its old workers are running", nil
		},
	})
	var late *wait.TimeoutError
	if errors.As(err, &late) {
		return t.notReloaded(err)
	}
	return err
}

func (t *Task) hasNewWorker(ctx context.Context, before []string) bool {
	return slices.ContainsFunc(t.workers(ctx), func(w string) bool { return !slices.Contains(before, w) })
}

func (t *Task) notReloaded(why error) error {
	return faults.CodeFailed.Fault(string(t.Program)+" could not load its new configuration and continues with the old one",
		why,
		"see its log: journalctl -u "+t.Program.Unit()+" -n 50",
		"the old file is back; nothing else was changed")
}

// workers are the processes that the program's main process has started;
// none if it has not started any, or if they cannot be listed.
func (t *Task) workers(ctx context.Context) []string {
	pid := t.property(ctx, "MainPID")
	if !t.Program.Balances() || pid == "" || pid == "0" {
		return nil
	}
	// See proc(5).
	data, err := t.Host.ReadFile(ctx, fmt.Sprintf("/proc/%s/task/%[1]s/children", pid))
	if err != nil {
		return nil
	}
	return strings.Fields(string(data))
}

// property returns a property of the unit, "" if it cannot be read.
func (t *Task) property(ctx context.Context, name string) string {
	out, err := t.Host.Probe(ctx, "systemctl", "show", "--property="+name, "--value", t.Program.Unit())
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(out))
}
