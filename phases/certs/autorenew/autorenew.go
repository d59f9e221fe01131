// Package autorenew is the phase family of the timer that renews the certificates of
// a node before they expire: its units, what a run does beyond the renewal itself,
// and the record, the Event and the metrics of a run.
package autorenew

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// The units, and where the last run is recorded.
const (
	unit        = "hactl-certs"
	Timer       = unit + ".timer"
	Service     = unit + ".service"
	timerFile   = units.Dir + Timer
	serviceFile = units.Dir + Service
	metricsFile = "hactl_certs.prom"
	RecordFile  = "/var/lib/hactl/certs.yaml"
)

// Past is the part of its life after which a certificate is renewed.
const Past = 0.7

const comment = "# Written by hactl certs auto enable; hactl certs auto disable and hactl reset remove it."

// Setup is the input of EnablePhase and DisablePhase.
type Setup struct {
	Host host.Host
	// Wanted says that the configuration of init or join asks for the timer. The
	// phases do not look at it.
	Wanted bool
	unasked.Offer
	// Executable returns the hactl that the unit runs.
	Executable func() (string, error)
	// CertDir is the certificates directory.
	CertDir string
	// Metrics is the directory for the file with metrics, "" for none.
	Metrics string
}

// EnablePhase writes the units and starts the timer.
func EnablePhase() workflow.Phase[Setup] {
	return workflow.Phase[Setup]{
		Name: "renew-certs", Title: "renew certificates before they expire",
		Writes: []string{serviceFile, timerFile}, Worker: true,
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
			// The service may write only to directories that exist when it starts.
			for _, dir := range []string{path.Dir(RecordFile), s.Metrics} {
				if dir == "" {
					continue
				}
				if err := s.Host.Mkdir(ctx, dir, 0o755); err != nil {
					return err
				}
			}
			return u.Install(ctx, s.Host)
		},
	}
}

// DisablePhase removes the units and the record.
func DisablePhase() workflow.Phase[Setup] {
	return workflow.Phase[Setup]{
		Name: "renew-certs", Title: "stop the renewal of certificates",
		Writes: []string{serviceFile, timerFile, RecordFile + " (removed)"},
		Observe: func(ctx context.Context, s *Setup) (workflow.State, error) {
			return workflow.DoneIf(!Made(ctx, s.Host), nil)
		},
		Apply: func(ctx context.Context, s *Setup) error {
			if err := units.RemoveMetrics(ctx, s.Host, serviceFile, metricsFile); err != nil {
				return err
			}
			if err := units.RemoveScheduled(ctx, s.Host, unit); err != nil {
				return err
			}
			return s.Host.Remove(ctx, RecordFile)
		},
	}
}

// Made reports whether there is something for DisablePhase to remove.
func Made(ctx context.Context, files host.Files) bool {
	return nodefiles.Any(ctx, files, timerFile, serviceFile, RecordFile)
}

// Flags returns those of the timer's command.
func Flags(ctx context.Context, files host.Files) []string {
	service, _ := nodefiles.ReadIfExists(ctx, files, serviceFile)
	return slices.DeleteFunc(cmdline.OfUnit(service), func(word string) bool { return !strings.HasPrefix(word, "--") })
}

// Recorded completes the input with what the unit on this machine has, which is the record
// of it. It reports whether the phase is wanted.
func (s *Setup) Recorded(ctx context.Context) bool {
	unit, _ := nodefiles.ReadIfExists(ctx, s.Host, serviceFile)
	if command := cmdline.OfUnit(unit); len(command) > 0 {
		s.Executable = func() (string, error) { return command[0], nil }
		s.Metrics = strings.Join(units.Values(unit, "metrics-dir"), "")
	}
	// A timer that the configuration does not ask for stays off if it is, and fails no other command.
	state := unasked.State(ctx, s.Host, defaults.Renewal)
	isOff := state == nodeinfo.DefaultFailed || state == nodeinfo.DefaultStopped
	return s.Wanted || nodefiles.Any(ctx, s.Host, serviceFile, timerFile) && !isOff
}

// units returns the service and its timer.
func (s *Setup) units(ctx context.Context) (u units.Scheduled, err error) {
	hactl, err := s.Executable()
	if err != nil {
		return u, err
	}
	command := []string{hactl, "certs", "auto", "run"}
	// What certs renew changes: certificates, kubeconfigs and their backups, the
	// kubelet's certificates, and the lock.
	write := []string{config.KubernetesDir, config.KubeletDir, path.Dir(RecordFile), "/run"}
	// What a new configuration of the cluster changes besides: units and load balancers.
	write = append(write, path.Clean(units.Dir), "/etc/haproxy", "/etc/keepalived")
	if s.CertDir != "" && path.Dir(s.CertDir) != config.KubernetesDir {
		write = append(write, s.CertDir)
	}
	if dir := kubeletconf.Read(ctx, s.Host).CertDir; path.Dir(dir) != config.KubeletDir {
		write = append(write, dir)
	}
	if s.Metrics != "" {
		command, write = append(command, "--metrics-dir="+s.Metrics), append(write, s.Metrics)
	}
	u = units.Scheduled{Name: unit, Service: units.Service{
		Comment: comment, Description: "Renew certificates before they expire",
		Documentation: "https://github.com/hactl/hactl/blob/main/docs/certificate-renewal.md",
		After:         []string{config.KubeletUnit}, Command: command,
		Service: []units.Setting{{Name: "TimeoutStartSec", Value: "30min"}},
		Sandbox: units.Sandbox{Strict: true, Write: write, Restarts: true},
	}}
	u.Calendar, u.Jitter = schedule(nodecerts.Read(ctx, s.Host, s.CertDir))
	return u, nil
}

// schedule returns when the timer runs: several times between Past and the end of the
// certificate with the shortest life. The jitter is short, because systemd counts it from the boot after a missed
// run (systemd/systemd#21166).
func schedule(list []nodecerts.Certificate) (calendar, jitter string) {
	shortest := 365 * 24 * time.Hour
	for _, c := range list {
		if c.Expires != nil && !c.Authority {
			shortest = min(shortest, c.Expires.Sub(*c.Begins))
		}
	}
	switch {
	case shortest >= 30*24*time.Hour:
		return "daily", "10min"
	case shortest >= 24*time.Hour:
		return "hourly", "10min"
	case shortest >= time.Hour:
		return "minutely", "20s"
	}
	return "*:*:0/15", "5s" // for tests
}
