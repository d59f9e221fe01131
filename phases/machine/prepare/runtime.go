package prepare

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	containerdUnit = "containerd.service"
	// runtimeLimit is how long containerd may take to answer after its start.
	runtimeLimit = 2 * time.Minute
)

func runtimePhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "runtime", Title: "configure and start the container runtime",
		Flags:   []string{"registry-mirror", "image-repository"},
		Writes:  []string{containerdConfig, containerdUnitFile, crictlConfig},
		Skip:    unlessNode,
		Observe: observeRuntime,
		Apply:   startRuntime,
	}
}

// runtimeReady returns why the runtime cannot run containers, nil if it can.
func (t *Task) runtimeReady(ctx context.Context) error {
	status, err := t.Runtime.Status(ctx)
	if err == nil && !status.Runtime.Met {
		return errors.New("the container runtime is not ready: " + textfile.Foreign(status.Runtime.Message))
	}
	return err
}

func (t *Task) usesContainerd() bool {
	return strings.Replace(t.Socket, "///run/", "///var/run/", 1) == cri.DefaultSocket
}

// ownsContainerd reports whether hactl has set containerd up.
func (t *Task) ownsContainerd(ctx context.Context) bool {
	return t.usesContainerd() && strings.HasPrefix(t.text(ctx, containerdUnitFile), header)
}

// otherRuntime reports whether a runtime works that hactl has not set up. One that only its
// owner can repair is an error.
func (t *Task) otherRuntime(ctx context.Context) (bool, error) {
	if t.ownsContainerd(ctx) {
		return false, nil
	}
	err := t.runtimeReady(ctx)
	if err == nil || !t.usesContainerd() || errors.Is(err, cri.ErrNoCRI) {
		return err == nil, err
	}
	for _, unit := range []string{"crio.service", "cri-docker.service"} {
		if status, err := t.Host.Services().Status(ctx, unit); err == nil && status.Enabled && !status.Active {
			return false, faults.CodePreflight.Fault("the container runtime of this machine, "+unit+", does not run", nil,
				"start it: systemctl start "+unit, "or, to use containerd instead: systemctl disable "+unit)
		}
	}
	return false, nil
}

func observeRuntime(ctx context.Context, t *Task) (workflow.State, error) {
	status, err := t.Host.Services().Status(ctx, containerdUnit)
	if err != nil || t.runtimeReady(ctx) != nil || t.usesContainerd() && status.Exists && !status.Enabled {
		return workflow.Missing, err
	}
	if t.managesPackaged(ctx) {
		files, err := t.packagedFiles(ctx)
		return workflow.DoneIf(t.hasRead(ctx, files), err)
	}
	if !t.ownsContainerd(ctx) {
		if err := t.checkPackaged(ctx); err != nil { // it may not have run before
			return workflow.Missing, err
		}
		if t.RegistryMirror != "" {
			workflow.Warn(ctx, "--registry-mirror is not applied, because the container runtime keeps its own configuration: add the mirror there")
		}
		return workflow.Done, nil
	}
	files, err := t.containerdFiles(ctx)
	return workflow.DoneIf(t.hasRead(ctx, files), err) // a run may have been killed before the restart
}

func startRuntime(ctx context.Context, t *Task) error {
	if _, err := t.otherRuntime(ctx); err != nil {
		return err
	}
	services := t.Host.Services()
	status, err := services.Status(ctx, containerdUnit)
	if err != nil {
		return err
	}
	if status.Exists && status.Unknown == nil && !t.ownsContainerd(ctx) {
		// Only a runtime that runs shows its settings.
		err = t.awaitRuntime(ctx, errors.Join(services.Enable(ctx, containerdUnit), services.Start(ctx, containerdUnit)))
		if err != nil || !t.managesPackaged(ctx) {
			return err
		}
		err = t.configurePackaged(ctx)
	} else {
		err = t.configureContainerd(ctx)
	}
	if err != nil {
		return err
	}
	return t.awaitRuntime(ctx, units.Restart(ctx, services, containerdUnit)) // containers keep running
}

// awaitRuntime waits for containerd, unless its start has ended with an error.
func (t *Task) awaitRuntime(ctx context.Context, err error) error {
	if err != nil {
		return faults.CodeFailed.Fault(containerdUnit+" does not start", err, "see why: journalctl -u containerd -n 50", sameAgain)
	}
	if t.DryRun {
		return nil
	}
	return wait.For(ctx, runtimeLimit, wait.Condition{What: "containerd is ready", Check: func(ctx context.Context) (bool, string, error) {
		err := t.runtimeReady(ctx)
		if err == nil || errors.Is(err, cri.ErrNoCRI) {
			return true, "", err
		}
		return false, err.Error(), nil
	}})
}
