// Package autosnapshot is the phase family of the timer that saves snapshots of a
// cluster: its units, which control plane saves the next one, and the record of the latest.
package autosnapshot

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// The service and its timer.
const (
	unit        = "hactl-snapshots"
	Service     = unit + ".service"
	timerFile   = units.Dir + unit + ".timer"
	serviceFile = units.Dir + Service
)

// PhaseName is the name of the phases that install and remove the timer.
const PhaseName = "snapshots"

// stateDir is hactl's own directory.
const stateDir = "/var/lib/hactl"

const comment = "# Written by hactl etcd snapshot schedule enable; hactl etcd snapshot schedule disable and hactl reset remove it."

// Setup is the input of EnablePhase and DisablePhase.
type Setup struct {
	Host host.Host
	// API has the record; nil on a host without Kubernetes.
	API kube.API
	// WithEtcd takes its place for FollowPhase on an etcd host.
	WithEtcd func(context.Context, func(history.Store) error) error
	unasked.Offer
	Node string
	Now  func() time.Time
	// Executable returns the hactl that the unit runs.
	Executable func() (string, error)
	// Dir is the directory of the snapshots. If it is in a bucket, Storage says how to
	// reach that.
	Dir     string
	Storage s3.Config
	// Every is the time between two snapshots of the cluster, and Keep how many of this
	// node stay.
	Every time.Duration
	Keep  int
	// VerifyEvery says that a restore of every so many snapshots is rehearsed; 0 is never.
	VerifyEvery int
	// Recipients or else the passphrase in a file encrypt the snapshots, unless they are
	// to be Plain or Keyless.
	Recipients     []string
	PassphraseFile string
	Plain, Keyless bool
	// Environ is the environment of the command, see EnvironmentPhase.
	Environ []string
	// Metrics is the directory for the file with metrics, "" for none.
	Metrics string
}

// EnablePhase writes the units and starts the timer.
func EnablePhase() workflow.Phase[Setup] {
	return workflow.Phase[Setup]{
		Name: PhaseName, Title: "schedule snapshots", Writes: []string{serviceFile, timerFile},
		Observe: func(ctx context.Context, s *Setup) (workflow.State, error) {
			u, err := s.units(ctx)
			if err != nil {
				return workflow.Missing, err
			}
			return workflow.DoneIf(u.Installed(ctx, s.Host))
		},
		Apply: func(ctx context.Context, s *Setup) error {
			u, err := s.units(ctx)
			if err != nil {
				return err
			}
			if !s3.IsObject(s.Dir) { // the service may write only to directories that exist when it starts
				if err := s.Host.Mkdir(ctx, s.Dir, 0o700); err != nil {
					return err
				}
			}
			if s.Metrics != "" {
				if err := s.Host.Mkdir(ctx, s.Metrics, 0o755); err != nil {
					return err
				}
			}
			if err := s.keepCopy(ctx, u); err != nil {
				return err
			}
			return u.Install(ctx, s.Host)
		},
	}
}

// DisablePhase removes the units, and this node from the record.
func DisablePhase() workflow.Phase[Setup] {
	return workflow.Phase[Setup]{
		Name: PhaseName, Title: "stop the scheduled snapshots",
		Writes: []string{serviceFile, timerFile, "ConfigMap kube-system/" + recordName},
		Observe: func(ctx context.Context, s *Setup) (workflow.State, error) {
			return workflow.DoneIf(!Made(ctx, s.Host) && !nodefiles.Any(ctx, s.Host, state.KeylessUnitFile), nil)
		},
		Apply: func(ctx context.Context, s *Setup) error {
			if s.API != nil {
				leave := func(all Record) { all.forget(append(removedNodes(ctx, s.API, s.Node, all), s.Node)) }
				if err := change(ctx, s.API, s.Now(), leave); err != nil {
					workflow.Warn(ctx, "hactl status will complain that this node saves no snapshots: "+textfile.Foreign(err.Error()))
				}
			}
			if err := units.RemoveMetrics(ctx, s.Host, serviceFile, metricsFile); err != nil {
				return err
			}
			if err := units.RemoveScheduled(ctx, s.Host, unit); err != nil {
				return err
			}
			return errors.Join(s.Host.Remove(ctx, OutcomeFile), s.Host.Remove(ctx, environmentFile), s.Host.Remove(ctx, state.KeylessUnitFile))
		},
	}
}

// Made reports whether there is something for DisablePhase to remove.
func Made(ctx context.Context, files host.Files) bool {
	return nodefiles.Any(ctx, files, timerFile, serviceFile, environmentFile)
}

// Flags returns the flags of the timer's command, nil unless the timer is active.
func Flags(ctx context.Context, h host.Host) []string {
	service, _ := nodefiles.ReadIfExists(ctx, h, serviceFile)
	if service == nil {
		return nil
	}
	if timer, err := h.Services().Status(ctx, unit+".timer"); err != nil || !timer.Active {
		return nil
	}
	return slices.DeleteFunc(cmdline.OfUnit(service), func(word string) bool { return !strings.HasPrefix(word, "--") })
}

// Directory returns where the timer's service saves snapshots, "" without one.
func Directory(ctx context.Context, files host.Files) string {
	service, _ := nodefiles.ReadIfExists(ctx, files, serviceFile)
	return strings.Join(units.Values(service, "directory"), "")
}

// Recorded completes the input with what the unit on this machine has, which is the record
// of the schedule. It reports whether there is one. A keyless timer that is off does not count: it stays off, and
// fails no other command.
func (s *Setup) Recorded(ctx context.Context) bool {
	have := *s
	if !have.readUnit(ctx, serviceFile) {
		return false
	}
	if have.Keyless && unasked.State(ctx, s.Host, defaults.Snapshots) != nodeinfo.DefaultPresent {
		return false
	}
	*s = have
	return true
}

// FromCopy is Recorded for a keyless timer whose units may be damaged. It keeps Executable.
func (s *Setup) FromCopy(ctx context.Context) bool {
	executable := s.Executable
	found := s.readUnit(ctx, state.KeylessUnitFile)
	s.Executable = executable
	return found
}

// keepCopy lets a repair write the units of a keyless timer again, whose flags no user may know.
func (s *Setup) keepCopy(ctx context.Context, u units.Scheduled) error {
	if !s.Keyless {
		return s.Host.Remove(ctx, state.KeylessUnitFile)
	}
	data, err := units.DropIn(comment, []units.Setting{{Name: "ExecStart", Words: u.Service.Command}})
	if err != nil {
		return err
	}
	return s.Host.WriteFile(ctx, state.KeylessUnitFile, data, 0o600)
}

func (s *Setup) readUnit(ctx context.Context, file string) bool {
	unit, _ := nodefiles.ReadIfExists(ctx, s.Host, file)
	command := cmdline.OfUnit(unit)
	if len(command) == 0 {
		return false
	}
	s.Executable = func() (string, error) { return command[0], nil }
	s.Plain = slices.Contains(command, "--plain")
	s.Keyless = slices.Contains(command, "--keyless")
	value := func(flag string) string { return strings.Join(units.Values(unit, flag), "") }
	s.Every, _ = time.ParseDuration(value("every"))
	s.Keep, _ = strconv.Atoi(value("keep"))
	s.VerifyEvery, _ = strconv.Atoi(value("verify-every"))
	s.PassphraseFile, s.Recipients, s.Dir = value("passphrase-file"), units.Values(unit, "recipient"), cmp.Or(value("directory"), s.Dir)
	s.Metrics = value("metrics-dir")
	s.Storage = s3.Config{Endpoint: value("s3-endpoint"), Region: value("s3-region"), CAFile: value("s3-ca-file"), CredentialsFile: value("s3-credentials-file")}
	return true
}

// check returns a fault for settings with which the timer could not work.
func (s *Setup) check(ctx context.Context) error {
	const usage = faults.CodeUsage
	switch {
	case s.Every < time.Hour || s.Every > 30*24*time.Hour:
		return usage.Fault("--every must be from 1h to 720h", nil, "save a single snapshot: hactl etcd snapshot save")
	case s.Dir == "/":
		return usage.Fault("--directory cannot be /, which is read-only to the service", nil, "--directory /backup")
	case s.VerifyEvery < 0:
		return usage.Fault("--verify-every cannot be negative", nil, "to verify no snapshots: --verify-every 0")
	case s.Keep < 2:
		return usage.Fault("--keep must be at least 2, because the last snapshot stays until the next one is complete", nil, "--keep 2")
	}
	if s3.IsObject(s.Dir) {
		if err := s.checkSecret(ctx, "s3-credentials", s.Storage.CredentialsFile); err != nil {
			return err
		}
	}
	if s.PassphraseFile == "" {
		return nil
	}
	return s.checkSecret(ctx, "passphrase", s.PassphraseFile)
}

// checkSecret returns a fault for a file that the timer could not read, or that others can.
func (s *Setup) checkSecret(ctx context.Context, name, file string) error {
	info, err := s.Host.Stat(ctx, file)
	switch {
	case err != nil:
		return faults.CodeUsage.Fault("the timer needs a file that it can read: --"+name+"-file", err, "write it to a file that stays on this node: --"+name+"-file /etc/hactl/"+name)
	case !info.Mode.IsRegular() || info.Mode&0o077 != 0 || info.Owner.User != 0:
		return faults.CodeUnsafe.Fault("other users can read or replace "+file, nil, "chown root "+file+" && chmod 600 "+file)
	case slices.ContainsFunc([]string{"/tmp/", "/var/tmp/", "/run/", "/dev/"}, func(dir string) bool { return strings.HasPrefix(file, dir) }):
		return faults.CodeUsage.Fault(file+" does not survive a restart of the node", nil, "move it, for example to /etc/hactl/"+name)
	}
	return nil
}

// units returns the service and its timer.
func (s *Setup) units(ctx context.Context) (u units.Scheduled, err error) {
	if err := s.check(ctx); err != nil {
		return u, err
	}
	hactl, err := s.Executable()
	if err != nil {
		return u, err
	}
	command := []string{hactl, "etcd", "snapshot", "schedule", "run", "--directory=" + s.Dir, "--every=" + s.Every.String(), "--keep=" + strconv.Itoa(s.Keep), "--verify-every=" + strconv.Itoa(s.VerifyEvery)}
	switch {
	case s.Keyless:
		command = append(command, "--keyless")
	case s.Plain:
		command = append(command, "--plain")
	case s.PassphraseFile != "":
		command = append(command, "--passphrase-file="+s.PassphraseFile)
	}
	for _, r := range s.Recipients {
		command = append(command, "--recipient="+r)
	}
	write := []string{s.Dir, path.Dir(host.LockPath)}
	var needs []units.Setting
	switch {
	case s3.IsObject(s.Dir):
		command, write = append(command, s.Storage.Flags()...), write[1:]
	case path.Dir(s.Dir) == stateDir: // the service can then create the directory again
		write[0] = stateDir
	default: // a missed run is made up for while the machine boots
		needs = []units.Setting{{Name: "RequiresMountsFor", List: []string{s.Dir}}}
	}
	if s.Metrics != "" {
		command, write = append(command, "--metrics-dir="+s.Metrics), append(write, s.Metrics)
	}
	u = units.Scheduled{Name: unit, Calendar: "hourly", Jitter: "1h", Service: units.Service{
		Comment: comment, Description: "Save snapshots of the cluster",
		Documentation: "https://github.com/hactl/hactl/blob/main/docs/etcd-snapshots.md",
		After:         []string{config.KubeletUnit}, Command: command, Unit: needs,
		Service: []units.Setting{{Name: "TimeoutStartSec", Value: "1h"}, {Name: "Nice", Value: "10"}, {Name: "IOSchedulingClass", Value: "idle"}},
		Sandbox: units.Sandbox{Strict: true, Write: write, Isolates: s.VerifyEvery > 0},
	}}
	if nodefiles.Any(ctx, s.Host, environmentFile) {
		u.Service.Service = append(u.Service.Service, units.Setting{Name: "EnvironmentFile", Value: "-" + environmentFile})
	}
	// Each node looks several times in a period whether it has to save a snapshot.
	if s.Every < shares*time.Hour {
		u.Calendar, u.Jitter = "*:0/15", "15min"
	}
	return u, nil
}
