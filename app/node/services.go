package node

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health"
)

// lockLimit is how long an update of the services waits for a command such as an upgrade.
const lockLimit = 30 * time.Minute

// ServicesStatus reports the services that run hactl on this machine. It needs no cluster.
func ServicesStatus(ctx context.Context, a *app.App) (*ServicesResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	list, err := m.Services(ctx)
	return &ServicesResult{Services: append(health.Services{}, list...)}, err
}

// ServicesUpdate makes the services of this machine run this hactl.
func ServicesUpdate(ctx context.Context, a *app.App, notify func(workflow.Event)) (*ServicesUpdateResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	list, err := units.ListOwn(ctx, m.Host)
	r := &ServicesUpdateResult{Services: []string{}}
	if err != nil || len(list) == 0 {
		return r, err
	}
	told := false
	lock := func(ctx context.Context) (bool, string, error) {
		err := m.Acquire(ctx, app.UpdateCommand)
		var locked *host.LockedError
		if !errors.As(err, &locked) {
			return err == nil, "", err
		}
		if !told {
			notify(m.Warning("waiting for " + locked.Holder))
			told = true
		}
		return false, locked.Error(), nil
	}
	if err := wait.For(ctx, lockLimit, wait.Condition{What: "no other hactl changes this node", Check: lock}); err != nil {
		return nil, err
	}
	for _, o := range list {
		r.Services = append(r.Services, o.Name)
	}
	return r, m.UpdateServices(ctx, notify)
}

// ServicesFollow lets the hactl in a file update the services, if only root can change it.
func ServicesFollow(ctx context.Context, a *app.App, file string, notify func(workflow.Event)) (*ServicesUpdateResult, error) {
	return &ServicesUpdateResult{Services: []string{}, quiet: true}, a.RunOnServices(ctx, units.FollowPhase(file), notify)
}

const noServices = "hactl has no services on this machine."

// ServicesUpdateResult is the result of an update of the services.
type ServicesUpdateResult struct {
	// Services are those that this process has brought up to date.
	Services []string `json:"services"`

	quiet bool
}

// Text writes the result for people.
func (r *ServicesUpdateResult) Text(w io.Writer) error {
	p := report.To(w)
	if len(r.Services) > 0 {
		p.Line("The services now use a copy of this hactl. To check them: hactl services status")
	} else if !r.quiet {
		p.Line(noServices)
	}
	return p.Err
}

// ServicesResult is the state of the services.
type ServicesResult struct {
	Services health.Services `json:"services"`
}

// Code is 1 if a service needs attention.
func (r *ServicesResult) Code() faults.Code { return app.FailedUnless(len(r.Services.Findings()) == 0) }

// Text writes the result for people.
func (r *ServicesResult) Text(w io.Writer) error {
	p := report.To(w)
	if len(r.Services) == 0 {
		p.Line(noServices)
		return p.Err
	}
	p.Table("SERVICE\tSTATE\tPROGRAM", func(row func(...string)) {
		for _, s := range r.Services {
			row(s.Name, string(s.State), s.Program)
		}
	})
	for _, advice := range r.Services.Advice() {
		p.Line("advice: %s", advice)
	}
	for _, f := range r.Services.Findings() {
		p.Line("")
		p.Line("%s", f.What)
		for _, fix := range f.Fix.Texts() {
			p.Line("    fix  %s", fix)
		}
	}
	return p.Err
}
