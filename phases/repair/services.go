package repair

import (
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
)

const (
	// ContainerdUnit is the runtime that hactl installs.
	ContainerdUnit = "containerd.service"
	updateService  = "hactl-update.service"
	updateTrigger  = "hactl-update.path"

	// outdatedDir has a file for each unit or pod that must restart, so that the next run knows after
	// an interruption. A reboot restarts all of them, and empties it.
	outdatedDir = "/run/hactl-repair/restart"

	// serviceSteady is how long a service must stay up to count as working.
	serviceSteady = 3 * time.Second
	serviceLimit  = 2 * time.Minute
)

// runtimeUnit returns the service behind the runtime's socket, "" if it is not a known one.
func (t *inspector) runtimeUnit() string {
	return map[string]string{
		"containerd.sock": ContainerdUnit, "crio.sock": "crio.service",
	}[path.Base(t.Socket)]
}

// Units returns the units that must be active, each after those that it needs.
func (t *inspector) Units(ctx context.Context) (list []string) {
	if t.RunsPods() && t.runtimeUnit() != "" {
		list = append(list, t.runtimeUnit())
	}
	for _, name := range []string{etcdUnit, nodefiles.KineUnit, agentUnit} {
		if hasUnit(ctx, t.Host, name) {
			list = append(list, name)
		}
	}
	for _, f := range t.balancerFiles(ctx) {
		// A load balancer that has left the cluster's file keeps its configuration.
		if t.Balancer || f.Remedy == nodeinfo.Write {
			list = append(list, f.Readers...)
		}
	}
	if t.RunsPods() {
		list = append(list, config.KubeletUnit)
	}
	off := unasked.TurnedOff(ctx, t.Host)
	for _, name := range []string{syncUnit, "hactl-node-approver.service", "hactl-certs.timer", "hactl-snapshots.timer", updateTrigger} {
		if hasUnit(ctx, t.Host, name) && !slices.Contains(off, name) {
			list = append(list, name)
		}
	}
	return list
}

// dependents returns what cannot work while a unit is down.
func (t *inspector) dependents(unit string) []string {
	switch unit {
	case t.runtimeUnit():
		return []string{unit, config.KubeletUnit, nodeinfo.AnyPod}
	case config.KubeletUnit:
		return []string{unit, nodeinfo.AnyPod}
	case nodefiles.KineUnit:
		return []string{unit, roster.APIServer}
	}
	return []string{unit}
}

// masks returns the links to /dev/null that keep a unit from starting.
func (t *inspector) masks(ctx context.Context, unit string) (links []string) {
	for _, dir := range []string{units.Dir, "/run/systemd/system/"} {
		if info, err := t.Host.Stat(ctx, dir+unit); err == nil && isMask(info) {
			links = append(links, dir+unit)
		}
	}
	return links
}

func (t *Task) examineService(ctx context.Context, unit string, files []File, causes findings) *finding {
	found := func(c nodeinfo.Condition, evidence ...string) *finding {
		return t.found(nodeinfo.KindService, unit, c, evidence...)
	}
	if links := t.masks(ctx, unit); len(links) > 0 {
		return found(nodeinfo.Masked, links[0]+" leads to /dev/null").breaking(t.dependents(unit)...).
			with(nodeinfo.Start, func(ctx context.Context) error { return t.unmask(ctx, links) })
	}
	status, err := t.steadyStatus(ctx, unit)
	if err != nil || status.Unknown != nil || !status.Exists && !t.exists(ctx, recordFile(unit)) {
		return nil
	}
	problem := t.serviceProblem(ctx, unit, status)
	down := !status.Active && !isInTransit(status) || problem != nil || status.Failed
	restart := func(ctx context.Context) error { return t.restartService(ctx, unit) }
	switch {
	case causes.explain(unit):
		if down {
			causes[slices.IndexFunc(causes, func(f *finding) bool { return slices.Contains(f.Breaks, unit) })].
				breaking(t.dependents(unit)...)
		}
		return nil
	case t.isOutdated(ctx, unit):
		return found(nodeinfo.Outdated, "its files were repaired").breaking(t.dependents(unit)...).with(nodeinfo.Start, restart)
	case down && (status.Failed || problem != nil):
		f := found(nodeinfo.Failing, "systemd says: "+status.Detail).breaking(t.dependents(unit)...)
		if problem != nil {
			f.Evidence = []string{textfile.Foreign(problem.Error())}
		}
		return t.prescribeFailing(ctx, f, files, restart)
	case down:
		f := found(nodeinfo.Stopped, "systemd says: "+status.Detail).breaking(t.dependents(unit)...).with(nodeinfo.Start, restart)
		t.prescribeCopies(ctx, f)
		if len(t.changesOf(ctx, unit)) > 0 {
			t.prescribeChanges(ctx, f, files, unit)
		}
		return f
	case !status.Enabled && !status.PulledIn:
		return found(nodeinfo.Disabled, "it would not start after a reboot").
			with(nodeinfo.Start, func(ctx context.Context) error { return t.Host.Services().Enable(ctx, unit) })
	}
	return nil
}

func (t *Task) prescribeFailing(ctx context.Context, f *finding, files []File, restart cure) *finding {
	unit := f.Thing
	lines := crashlog.Journal(ctx, t.Host, unit)
	f.Evidence = append(f.Evidence, quote(lines)...)
	f.with(nodeinfo.Start, restart)
	t.prescribeCopies(ctx, f)
	// Kubernetes asks for this after a change of the CPU or memory policy, which is no mistake.
	if unit == config.KubeletUnit && t.refusesCheckpoint(ctx) {
		f.with(nodeinfo.Rebuild, t.discardCheckpoints)
	}
	if unit == config.KubeletUnit {
		t.prescribeChanges(ctx, f, files, unit, t.runtimeUnit())
	} else {
		t.prescribeChanges(ctx, f, files, unit)
	}
	f.orElse(crashlog.Hints(lines)...)
	if t.addObstacles(ctx, f, lines) {
		return f
	}
	return f.orLook("read its log", "journalctl -u "+unit+" -n 50").orLook("see the files that start it", "systemctl cat "+unit)
}

// refusesCheckpoint reports whether the kubelet's log names one. The stack of a panic may follow that line.
func (t *inspector) refusesCheckpoint(ctx context.Context) bool {
	log, _ := t.Host.Probe(ctx, "journalctl", "-u", config.KubeletUnit, "-n", "300", "-o", "cat", "--no-pager")
	for line := range strings.Lines(string(log)) {
		isInfo := infoLine.MatchString(line)
		namesOne := slices.ContainsFunc(checkpoints, func(name string) bool { return strings.Contains(line, name) })
		if !isInfo && (namesOne || strings.Contains(line, "checkpoint")) {
			return true
		}
	}
	return false
}

// infoLine matches a line of klog that reports no trouble.
var infoLine = regexp.MustCompile(`^I\d{4} `)

// serviceProblem returns why a unit does not work, although systemd may call it active.
func (t *inspector) serviceProblem(ctx context.Context, unit string, status host.ServiceStatus) error {
	switch {
	case status.Rejected:
		return errors.New("systemd rejects its unit")
	case !status.Active:
		return nil
	case unit == config.KubeletUnit:
		return t.kubeletProblem(ctx)
	case unit == t.runtimeUnit():
		return t.runtimeProblem(ctx, unit, status.Active, status.Started)
	}
	return t.balancerProblem(ctx, unit)
}

// quote returns log lines as evidence. Their ends name the cause, so a long one loses its middle.
func quote(lines []string) (evidence []string) {
	const head, tail = 40, 140
	for _, line := range lines {
		evidence = append(evidence, "log: "+textfile.CutMiddle(strings.Join(strings.Fields(line), " "), head, tail))
	}
	return evidence
}

// runtimeProblem returns why a runtime that is active cannot be used. One that
// does not answer in time is only slow.
func (t *inspector) runtimeProblem(ctx context.Context, unit string, active bool, started time.Time) error {
	if unit != t.runtimeUnit() || !active {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	_, err := t.Runtime.Status(ctx)
	closed := errors.Is(err, cri.ErrNoSocket) || errors.Is(err, cri.ErrRefused)
	if errors.Is(err, cri.ErrNoCRI) || closed && t.Now().Sub(started) >= serviceSteady {
		return err
	}
	return nil
}

// unmask only removes the links. The next examination finds a unit file that a link has replaced.
func (t *Task) unmask(ctx context.Context, links []string) error {
	for _, link := range links {
		if err := t.moveAside(ctx, link); err != nil {
			return err
		}
	}
	return t.Host.Services().Reload(ctx)
}

// restartService starts or restarts a unit, and waits until it stays up.
func (t *Task) restartService(ctx context.Context, unit string) error {
	if p := t.stopper(ctx, unit); p != nil {
		return faults.CodeUnsafe.Fault(unit+" was stopped on purpose", nil).With(p.Action())
	}
	services := t.Host.Services()
	_, _ = t.Host.Exec(ctx, "systemctl", "reset-failed", unit) // it may have reached its limit of starts
	start := services.Restart
	if balancerFileOf(unit) != "" && t.doesItsJob(ctx, unit) == nil {
		start = services.ReloadUnit // which keeps its connections
	}
	if err := t.clearOutdatedAfter(ctx, unit, start(ctx, unit)); err != nil {
		return err
	}
	first, _ := services.Status(ctx, unit) // the wait has the error
	began := time.Now()
	return wait.For(ctx, serviceLimit, wait.Condition{
		What: unit + " stays up",
		Check: func(ctx context.Context) (bool, string, error) {
			status, err := services.Status(ctx, unit)
			if err != nil {
				return false, "", err
			}
			if !status.Active || status.Restarts > first.Restarts {
				return false, "", fmt.Errorf("%s has exited (%s)", unit, status.Detail)
			}
			if unit != t.runtimeUnit() {
				return path.Ext(unit) != ".service" || time.Since(began) >= serviceSteady, "", nil
			}
			_, err = t.Runtime.Status(ctx)
			if errors.Is(err, cri.ErrNoCRI) {
				return false, "", err
			}
			return err == nil, "", nil
		},
	})
}

// keepsOldFiles are the readers that do not notice a repaired file by themselves. The others either
// follow their files, or have exited and are found failing.
func keepsOldFiles(reader string) bool {
	return balancerFileOf(reader) != "" || slices.Contains([]string{
		config.KubeletUnit, ContainerdUnit, syncUnit, roster.APIServer, controllerManager, scheduler, flannelPod,
	}, reader)
}

func (t *Task) markOutdated(ctx context.Context, readers ...string) error {
	for _, reader := range readers {
		// With other files, it may start although it has not before.
		for a := range t.tried {
			if a.thing == reader && a.remedy == nodeinfo.Start && a.condition == nodeinfo.Outdated {
				delete(t.tried, a)
			}
		}
		if !keepsOldFiles(reader) || t.stopper(ctx, reader) != nil {
			continue
		}
		if err := t.Host.WriteFile(ctx, path.Join(outdatedDir, reader), []byte("\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (t *inspector) isOutdated(ctx context.Context, reader string) bool {
	return t.exists(ctx, path.Join(outdatedDir, reader))
}

func (t *Task) clearOutdated(ctx context.Context, reader string) error {
	if !t.isOutdated(ctx, reader) {
		return nil
	}
	return t.Host.Remove(ctx, path.Join(outdatedDir, reader))
}

// clearOutdatedAfter returns the error of a restart. Even one that has failed has ended the old process.
func (t *Task) clearOutdatedAfter(ctx context.Context, reader string, restart error) error {
	return errors.Join(restart, t.clearOutdated(ctx, reader))
}
