package units

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// TrialPhase runs the service of a timer once, through systemd and in its sandbox. The
// caller must not hold the machine's lock, which the service may need.
func TrialPhase(service string) workflow.Phase[Machine] {
	return workflow.Phase[Machine]{
		Name: "trial", Title: "run " + service + " once",
		Apply: func(ctx context.Context, m *Machine) error { return runOnce(ctx, m.Host, service) },
	}
}

func runOnce(ctx context.Context, h host.Host, service string) error {
	// systemd would merge the start with a run that has begun with the previous unit file.
	idle := func(ctx context.Context) (bool, string, error) {
		status, err := h.Services().Status(ctx, service)
		return !strings.HasPrefix(status.Detail, "activating"), status.Detail, err
	}
	if err := wait.For(ctx, time.Hour, wait.Condition{What: "the current run of " + service + " ends", Check: idle}); err != nil {
		return err
	}
	// This also resets systemd's limit on starts. It fails for a unit that is not loaded.
	_, _ = h.Exec(ctx, "systemctl", "reset-failed", service)
	err := h.Services().Start(ctx, service)
	var failed *host.JobError
	if !errors.As(err, &failed) {
		return err
	}
	why := fmt.Errorf("%w%s", err, crashlog.Tail(lastError(ctx, h, service)))
	return faults.CodeFailed.Fault("the timer is enabled, but "+service+" fails", why,
		"see its log: journalctl -u "+service+" -n 50", "correct that, then run the same command again")
}

// lastError returns the log of a service's latest run, from hactl's error on if it has one.
func lastError(ctx context.Context, h host.Commands, service string) (log []string) {
	out, _ := h.Probe(ctx, "journalctl", "-u", service, "-n", "30", "-o", "cat", "--no-pager")
	for line := range strings.Lines(string(out)) {
		if strings.HasPrefix(line, "Starting ") || strings.HasPrefix(line, "error: ") {
			log = nil
		}
		if line = strings.TrimSpace(line); line != "" {
			log = append(log, line)
		}
	}
	return log
}

// clearFailure makes systemd forget that a unit has failed. It would list it even after
// its file is removed.
func clearFailure(ctx context.Context, h host.Host, unit string) {
	if status, err := h.Services().Status(ctx, unit); err == nil && status.Failed {
		_, _ = h.Exec(ctx, "systemctl", "reset-failed", unit) // at worst, it stays in that list
	}
}
