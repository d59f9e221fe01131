package health

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/jobstatus"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/host"
)

// ServiceState is the condition of a service.
type ServiceState string

// The states of a service. All but ServiceOK need attention.
const (
	ServiceOK      ServiceState = "ok"
	ServiceFailed  ServiceState = "failed"
	ServiceStopped ServiceState = "stopped"
	ServiceOverdue ServiceState = "overdue"
	ServiceUnsafe  ServiceState = "unsafe"
	ServiceUnknown ServiceState = "unknown"
)

// Service is a systemd service of this machine that runs hactl.
type Service struct {
	Name    string       `json:"name"`
	Program string       `json:"program"`
	State   ServiceState `json:"state"`
	// Problem is nil in state ServiceOK.
	Problem *faults.Finding `json:"problem,omitempty"`
	// Outdated says that it does not run a copy of the hactl that reports it.
	Outdated bool `json:"outdated,omitempty"`
}

// Services are the services of one machine.
type Services []Service

// ServiceCheck is the input of Read.
type ServiceCheck struct {
	Host host.Host
	Now  time.Time
	// Records has, for the service of each timer, a file that all its runs write.
	Records map[string]string
}

// servicesLimit is how long systemd may take to report on all services.
const servicesLimit = 2 * time.Second

// Read returns the services of this machine, nil if it has none.
func (c ServiceCheck) Read(ctx context.Context) (Services, error) {
	own, err := units.ListOwn(ctx, c.Host)
	if err != nil || len(own) == 0 {
		return nil, err
	}
	current := units.ProgramIsCurrent(ctx, c.Host)
	ctx, cancel := context.WithTimeout(ctx, servicesLimit)
	defer cancel()
	var list Services
	for _, o := range own {
		s := Service{Name: o.Name, Program: o.Program, Outdated: !current || o.Program != units.Program}
		s.State, s.Problem = c.judge(ctx, o)
		list = append(list, s)
	}
	return list, nil
}

func (c ServiceCheck) judge(ctx context.Context, o units.Own) (ServiceState, *faults.Finding) {
	problem := func(what string, fix ...faults.Action) *faults.Finding {
		f := faults.Finding{Code: faults.ServiceFailing, What: o.Name + " " + what, Thing: o.Name}.With(fix...)
		return &f
	}
	switch err := units.RootOnly(ctx, c.Host, o.Program); {
	case errors.Is(err, fs.ErrNotExist):
		return ServiceFailed, problem("cannot start: "+o.Program+" does not exist", faults.Here.Run("", "hactl services update"))
	case err != nil && ctx.Err() == nil:
		return ServiceUnsafe, problem("runs "+o.Program+" as root, but "+err.Error(), faults.Here.Run("", "hactl services update"))
	}
	unit := cmp.Or(o.Trigger, o.Name)
	service, serviceErr := c.Host.Services().Status(ctx, o.Name)
	active, activeErr := c.Host.Services().Status(ctx, unit)
	log := faults.Here.Look("see why", "journalctl -u "+o.Name+" -n 50")
	retry := faults.Here.Run("then run it again", "systemctl restart "+o.Name)
	switch err := cmp.Or(serviceErr, activeErr); {
	case err != nil:
		return ServiceUnknown, problem("cannot be checked: "+err.Error(), faults.Here.Look("", "systemctl status "+o.Name))
	case service.Failed:
		return ServiceFailed, problem("has failed", log, retry)
	case !active.Active:
		return ServiceStopped, problem("is stopped", faults.Here.Run("", "systemctl enable --now "+unit))
	case !active.Enabled:
		return ServiceStopped, problem("will not run after a reboot", faults.Here.Run("", "systemctl enable "+unit))
	}
	if o.Trigger == "" {
		if f := jobstatus.Read(ctx, c.Host, o.Name); f != nil {
			found := problem("runs, but has failed at its job for "+span(f.Last.Sub(f.First)), log)
			found.Why = textfile.Foreign(f.Error)
			return ServiceFailed, found
		}
	}
	if idle, overdue := c.overdue(ctx, o, active.Started); overdue {
		return ServiceOverdue, problem("is overdue: it has not completed a run for "+span(idle), log, retry)
	}
	return ServiceOK, nil
}

// overdue reports whether a timer, which has been active since started, has missed two runs.
func (c ServiceCheck) overdue(ctx context.Context, o units.Own, started time.Time) (time.Duration, bool) {
	record := c.Records[o.Name]
	if record == "" {
		return 0, false
	}
	info, err := c.Host.Stat(ctx, record)
	if err != nil && o.Program != units.Program { // that hactl may write no record
		return 0, false
	}
	const longestRun, longestJitter = time.Hour, time.Hour
	period := units.Period(ctx, c.Host, o.Trigger)
	active := c.Now.Sub(started)
	idle := c.Now.Sub(info.Changed)
	if err != nil || active < longestJitter+longestRun { // a missed run is made up for after the boot
		idle = min(idle, active)
	}
	return idle, period > 0 && idle > 2*period+longestRun
}

// Findings returns what needs attention.
func (list Services) Findings() (found []faults.Finding) {
	for _, s := range list {
		if s.Problem != nil {
			found = append(found, *s.Problem)
		}
	}
	return found
}

// Advice says how to update services that run another hactl; nil if none does.
func (list Services) Advice() []string {
	if !slices.ContainsFunc(list, func(s Service) bool { return s.Outdated }) {
		return nil
	}
	return []string{"the services of this node do not run a copy of this hactl; run hactl services update"}
}
