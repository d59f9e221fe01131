// Package autorenew has the use cases of hactl certs auto: a timer renews the
// certificates of a node, and gives it the configuration of its cluster.
package autorenew

import (
	"context"
	"errors"
	"io"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/certs/renewal"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/health"
)

// Input is what Set needs from its caller.
type Input struct {
	// Disable removes the timer.
	Disable bool
	// Metrics is the directory for the file with metrics, "" for none.
	Metrics string
	DryRun  bool
}

// Set sets up or removes the timer that renews the certificates of this node. A new timer
// begins with a run of its service, so that it is known to work.
func Set(ctx context.Context, a *app.App, in Input, notify func(workflow.Event)) (*Result, error) {
	r, err := setTimer(ctx, a, in, notify)
	if err != nil || in.Disable || in.DryRun {
		return r, err
	}
	began := a.Now()
	if err := a.RunOnServices(ctx, units.TrialPhase(autorenew.Service), notify); err != nil {
		return nil, err
	}
	if r, err = Status(ctx, a); err == nil && (r.Last == nil || r.Last.Before(began)) {
		return nil, faults.CodeFailed.Fault("the timer is enabled, but "+autorenew.Service+" has not run", nil,
			"look for a drop-in that prevents it: systemctl status "+autorenew.Service)
	}
	return r, err
}

func setTimer(ctx context.Context, a *app.App, in Input, notify func(workflow.Event)) (*Result, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl certs auto")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	if !in.Disable && !nodefiles.Any(ctx, m.Host, nodefiles.Conf("kubelet.conf")) && !isEtcdHost(ctx, m) {
		return nil, faults.CodeUsage.Fault("this node does not belong to a cluster", nil, "run hactl init or hactl join first")
	}
	c, err := ownCluster(ctx, m)
	if err != nil {
		return nil, err
	}
	s := m.RenewalTimer(c, in.Metrics)
	p := autorenew.InstallPhase()
	if in.Disable {
		p = autorenew.DeclinePhase()
	} else if err := m.UpdateServices(ctx, app.OnlyWarnings(notify)); err != nil {
		return nil, err
	}
	if err := workflow.Run(ctx, []workflow.Phase[autorenew.Setup]{p}, &s, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	r, err := m.RenewalState(ctx)
	return &Result{Renewal: *r, DryRun: m.Report()}, err
}

func isEtcdHost(ctx context.Context, m *app.Machine) bool {
	runtime, _ := (&etcdhost.Task{Host: m.Host}).Installed(ctx)
	return runtime != ""
}

// ownCluster returns what the files of this node say of its cluster. On a worker,
// that is only the usual directory of certificates.
func ownCluster(ctx context.Context, m *app.Machine) (*config.Cluster, error) {
	c, err := nodefiles.Cluster(ctx, m.Host, "")
	if err == nil && c == nil {
		c = &config.Cluster{CertificatesDir: config.DefaultCertsDir}
	}
	return c, err
}

// Status returns the last run of the timer, and the next.
func Status(ctx context.Context, a *app.App) (*Result, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	r, err := m.RenewalState(ctx)
	if err != nil {
		return &Result{Renewal: *r}, err
	}
	services, err := m.Services(ctx)
	for _, s := range services {
		// A service that cannot start leaves no record.
		if s.Name == autorenew.Service && s.Problem != nil && r.Enabled && r.Error == "" {
			r.Error = s.Problem.What + "; " + strings.Join(s.Problem.Fix.Texts(), "; ")
		}
	}
	return &Result{Renewal: *r}, err
}

// Result is the state of the timer.
type Result struct {
	health.Renewal
	DryRun *report.DryRun `json:"dryRun,omitempty"`
}

// Code is 1 if the last run failed.
func (r *Result) Code() faults.Code { return app.FailedUnless(r.Error == "") }

// Text writes the state for people.
func (r *Result) Text(w io.Writer) error {
	p := report.To(w)
	if r.DryRun != nil {
		r.DryRun.Print(p)
		return p.Err
	}
	r.Print(p)
	return p.Err
}

// Run is one run of the timer: it renews what is past its time, records the
// result, and reports a failure to the cluster. Then it gives this node the configuration that
// the cluster has, if a control plane has signed a change of it.
func Run(ctx context.Context, a *app.App, metrics string, notify func(workflow.Event)) (*Result, error) {
	r, err := renewOnTime(ctx, a, metrics, notify)
	if err == nil {
		err = upgrade.Follow(ctx, a, notify)
	}
	return r, err
}

func renewOnTime(ctx context.Context, a *app.App, metrics string, notify func(workflow.Event)) (*Result, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	c, err := ownCluster(ctx, m)
	if err != nil {
		return nil, err
	}
	r := &autorenew.Run{Host: m.Host, Node: names[0], CertDir: c.CertificatesDir, Metrics: metrics, Now: m.Now, Record: autorenew.Record{Began: m.Now().UTC()}}
	renew := func(ctx context.Context) ([]string, error) { return renewPast(ctx, a, notify) }
	switch {
	case staticpods.ServerURL(ctx, m.Host) != "":
		r.Renew, r.API = renew, m.DialNear(ctx, app.AdminKubeconfigs)
		r.Dial = m.DialTCP
		r.RestartServer = func(ctx context.Context) error { return restartServer(ctx, a, c.CertificatesDir) }
	case isEtcdHost(ctx, m):
		r.Renew = renew
	default:
		if err := m.Acquire(ctx, app.RenewalCommand); err != nil {
			return nil, err
		}
		r.API = m.DialAPI(m.Host, "", []string{nodefiles.Conf("kubelet.conf")})
	}
	o := workflow.Options{Notify: notify, Now: m.Now}
	failed := workflow.Run(ctx, autorenew.RunPhases(), r, o)
	var locked *host.LockedError
	if errors.As(failed, &locked) {
		return nil, failed // the next run tries again
	}
	_, _ = repair.Refresh(ctx, a) // a record is no reason to report the renewal as failed
	if failed != nil {
		x := app.Explain(failed)
		r.Record.Error = strings.TrimSpace(x.What + ": " + x.Why)
	}
	if err := errors.Join(failed, workflow.Run(context.WithoutCancel(ctx), autorenew.ReportPhases(), r, o)); err != nil {
		return nil, err
	}
	state, err := m.RenewalState(ctx)
	return &Result{Renewal: *state}, err
}

// renewPast renews the certificates of this control plane that are past their time.
func renewPast(ctx context.Context, a *app.App, notify func(workflow.Event)) (names []string, err error) {
	r, err := certs.Renew(ctx, a, certs.RenewInput{Past: autorenew.Past, Scheduled: true}, app.OnlyWarnings(notify))
	if err != nil {
		return nil, err
	}
	for _, it := range r.Items {
		if it.State == renewal.Renewed {
			names = append(names, it.Name)
		}
	}
	if len(r.External) > 0 {
		return names, faults.CodeFailed.Fault("an external CA has to sign "+strings.Join(r.External, ", "), nil, renewal.ExternalFixes("all")...)
	}
	return names, nil
}

// restartServer also refuses where other restarts only warn, because nobody watches a timer.
func restartServer(ctx context.Context, a *app.App, certDir string) error {
	m, err := a.Begin(ctx, false, app.RenewalCommand)
	if err != nil {
		return err
	}
	defer m.Close()
	if pending := state.Unfinished(ctx, m.Host, ""); len(pending) > 0 {
		return faults.CodeUnsafe.Fault(pending[0].What(), nil)
	}
	restarter, err := m.Restarter(ctx, certDir, false)
	if err != nil {
		return err
	}
	return restarter.RestartUnnoticed(ctx)
}
