package node

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/health"
)

const (
	installedHactl = "/usr/bin/hactl"
	agentUnit      = "hactl-lb-agent.service"
	watchUnit      = "hactl-update.path"
)

// serviceWorld is a machine on which units run a copy of hactl, as on a real one.
type serviceWorld struct {
	*apptest.World
	app      *app.App
	restarts int // of the agent
}

func withServices(t *testing.T, test func(*testing.T, *serviceWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w := &serviceWorld{World: apptest.NewWorld(t)}
		w.app = &app.App{Ports: w.Ports()}
		w.app.Host, w.app.Now = w.Host, time.Now
		w.app.Executable = func() (string, error) { return units.Program, nil }
		for _, unit := range []string{agentUnit, watchUnit, autorenew.Timer, "hactl-snapshots.timer"} {
			w.Host.SetService(unit, host.ServiceStatus{})
		}
		w.Host.HandleService(agentUnit, func(a host.ServiceAction) error {
			if a == host.RestartService {
				w.restarts++
			}
			return nil
		})
		w.Host.Handle(units.Program, func([]string) ([]byte, error) { return nil, nil })
		w.runs(installedHactl, "first")
		test(t, w)
	})
}

// runs makes a file the hactl that runs from now on.
func (w *serviceWorld) runs(file, content string) {
	time.Sleep(time.Second)
	w.File(file, content, 0o755)
	w.File("/proc/self/exe", content, 0o755)
	w.Host.Handle("readlink", func([]string) ([]byte, error) { return []byte(file + "\n"), nil })
}

func (w *serviceWorld) check(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

func (w *serviceWorld) giveAway(file string) {
	w.check(w.Host.Chown(w.T.Context(), file, host.Owner{User: 1000}, 0o755))
}

func (w *serviceWorld) startAgent(h host.Host) error {
	unit, err := units.Service{Command: []string{units.Program, "lb", "agent", "run"}}.Render()
	w.check(err)
	return units.Start(w.T.Context(), h, units.Dir+agentUnit, unit)
}

func (w *serviceWorld) enableRenewal() {
	s := &autorenew.Setup{Host: w.Host, Executable: w.app.Executable}
	w.check(autorenew.EnablePhase().Apply(w.T.Context(), s))
}

func (w *serviceWorld) update() {
	w.T.Helper()
	_, err := ServicesUpdate(w.T.Context(), w.app, apptest.Silent)
	w.check(err)
}

func TestServicesRunACopy(t *testing.T) {
	withServices(t, func(t *testing.T, w *serviceWorld) {
		expect := func(when, content string, restarts int) {
			t.Helper()
			if got := string(w.Read(units.Program)); got != content || w.restarts != restarts {
				t.Errorf("%s: the copy is %q after %d starts, want %q after %d", when, got, w.restarts, content, restarts)
			}
			if unit := string(w.Read(units.Dir + watchUnit)); !strings.Contains(unit, "PathChanged="+installedHactl+"\n") {
				t.Errorf("%s: the installed hactl is not watched:\n%s", when, unit)
			}
		}
		w.check(w.startAgent(w.Host))
		w.enableRenewal()
		w.update()
		expect("without an update", "first", 1)

		w.runs("/home/bob/hactl", "second")
		w.giveAway("/home/bob")
		w.update()
		expect("with a user's file", "second", 2)

		w.runs(installedHactl, "third")
		w.File(units.Program, "third", 0o755)
		w.update()
		expect("after an interruption before the restart", "third", 3)

		w.check(w.Host.Services().Stop(t.Context(), agentUnit))
		w.runs(installedHactl, "fourth")
		w.update()
		expect("with a stopped service", "fourth", 3)

		w.check(units.Remove(t.Context(), w.Host, units.Dir+agentUnit))
		expect("with one service left", "fourth", 3)
		w.check(units.RemoveScheduled(t.Context(), w.Host, "hactl-certs"))
		w.update()
		if nodefiles.Any(t.Context(), w.Host, path.Dir(units.Program), units.Dir+watchUnit) {
			t.Error("the copy outlives the last service")
		}
	})
}

func TestServicesCopyRefused(t *testing.T) {
	for name, change := range map[string]func(*serviceWorld){
		"ForeignDirectory": func(w *serviceWorld) { w.File("/opt/x", "", 0o600); w.giveAway("/opt") },
		"NoExec": func(w *serviceWorld) {
			w.Host.Handle(units.Program, func([]string) ([]byte, error) { return nil, fs.ErrPermission })
		},
	} {
		withServices(t, func(t *testing.T, w *serviceWorld) {
			change(w)
			err := w.startAgent(w.Host)
			if err == nil || len(app.Explain(err).Fix) == 0 || nodefiles.Any(t.Context(), w.Host, units.Program, units.Dir+agentUnit) {
				t.Errorf("%s: got %v, want a fault and no files", name, err)
			}
		})
	}
}

func TestServicesDryRun(t *testing.T) {
	withServices(t, func(t *testing.T, w *serviceWorld) {
		m := app.NewMachine(w.app.Ports, true)
		w.check(w.startAgent(m.Host))
		if nodefiles.Any(t.Context(), m.Host, units.Program) {
			t.Error("a dry run would print the binary")
		}
	})
}

// The files in testdata/units were written by the first release.
func TestServicesMigration(t *testing.T) {
	dirs, err := filepath.Glob("testdata/units/*")
	if err != nil || len(dirs) == 0 {
		t.Fatal(dirs, err)
	}
	for _, dir := range dirs {
		withServices(t, func(t *testing.T, w *serviceWorld) {
			ctx := t.Context()
			for _, name := range []string{"hactl-certs", "hactl-snapshots"} {
				for _, file := range []string{name + ".service", name + ".timer"} {
					data, err := os.ReadFile(filepath.Join(dir, file))
					w.check(err)
					w.File(units.Dir+file, string(data), 0o644)
				}
				w.check(units.Restart(ctx, w.Host.Services(), name+".timer"))
			}
			unchanged := func(when string) {
				renewal, saving := &autorenew.Setup{Host: w.Host}, &autosnapshot.Setup{Host: w.Host}
				renewal.Recorded(ctx)
				saving.Recorded(ctx)
				first, err := autorenew.EnablePhase().Observe(ctx, renewal)
				w.check(err)
				second, err := autosnapshot.EnablePhase().Observe(ctx, saving)
				w.check(err)
				if first != workflow.Done || second != workflow.Done {
					t.Errorf("%s, %s: a unit counts as changed by hand: %v, %v", dir, when, first, second)
				}
			}
			unchanged("before the migration")
			const manual = "MemoryMax=1G\n"
			file := units.Dir + autorenew.Service
			edited := string(w.Read(file)) + manual
			time.Sleep(time.Second)
			w.update()
			unchanged("after the migration")
			r, err := ServicesStatus(ctx, w.app)
			if err != nil || r.Code() != 0 || r.Services.Advice() != nil {
				t.Errorf("%s: %+v, %v", dir, r, err)
			}
			want := string(w.Read(file)) + manual
			w.File(file, edited, 0o644)
			w.update()
			if got := string(w.Read(file)); got != want {
				t.Errorf("%s: the manual change is not kept:\n%s", dir, got)
			}
		})
	}
}

func TestServicesFollow(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*serviceWorld)
		ran    string
		fails  bool
	}{
		"Gone":    {change: func(w *serviceWorld) { w.Gone(installedHactl) }},
		"Foreign": {change: func(w *serviceWorld) { w.giveAway(installedHactl) }, fails: true},
		"Open":    {change: func(w *serviceWorld) { w.File(installedHactl, "x", 0o777) }, fails: true},
		"StillWritten": {ran: "whole", change: func(w *serviceWorld) {
			time.AfterFunc(time.Second, func() { w.File(installedHactl, "whole", 0o755) })
		}},
	} {
		withServices(t, func(t *testing.T, w *serviceWorld) {
			ran := ""
			w.Host.Handle(installedHactl, func([]string) ([]byte, error) {
				ran += string(w.Read(installedHactl))
				return nil, nil
			})
			c.change(w)
			if _, err := ServicesFollow(t.Context(), w.app, installedHactl, apptest.Silent); ran != c.ran || (err != nil) != c.fails {
				t.Errorf("%s: ran %q, %v", name, ran, err)
			}
		})
	}
}

func TestCommandsWaitForBackgroundJobs(t *testing.T) {
	withServices(t, func(t *testing.T, w *serviceWorld) {
		a, hangUp := app.New(filepath.Join(t.TempDir(), "lock"))
		defer hangUp()
		for _, command := range []string{"hactl services update", "hactl lb sync"} {
			job, err := a.Begin(t.Context(), false, command)
			w.check(err)
			time.AfterFunc(time.Second, job.Close)
			m, err := a.Begin(t.Context(), false, "hactl upgrade")
			w.check(err)
			m.Close()
		}
	})
}

func TestServicesStatus(t *testing.T) {
	const days = 72 * time.Hour
	set := func(unit string, s host.ServiceStatus) func(*serviceWorld) {
		return func(w *serviceWorld) { w.Host.SetService(unit, s) }
	}
	for name, c := range map[string]struct {
		change func(*serviceWorld)
		want   health.ServiceState
	}{
		"Runs":       {func(w *serviceWorld) { time.Sleep(days); w.File(autorenew.RecordFile, "", 0o644) }, health.ServiceOK},
		"JustBooted": {func(w *serviceWorld) { time.Sleep(days); w.enableRenewal() }, health.ServiceOK},
		"NeverRan":   {func(*serviceWorld) { time.Sleep(days) }, health.ServiceOverdue},
		"OldRecord":  {func(w *serviceWorld) { w.File(autorenew.RecordFile, "", 0o644); time.Sleep(days) }, health.ServiceOverdue},
		"Failed":     {set(autorenew.Service, host.ServiceStatus{Failed: true}), health.ServiceFailed},
		"Stopped":    {set(autorenew.Timer, host.ServiceStatus{Enabled: true}), health.ServiceStopped},
		"Disabled":   {set(autorenew.Timer, host.ServiceStatus{Active: true}), health.ServiceStopped},
		"NoProgram":  {func(w *serviceWorld) { w.Gone(units.Program) }, health.ServiceFailed},
		"Foreign":    {func(w *serviceWorld) { w.giveAway(units.Program) }, health.ServiceUnsafe},
	} {
		withServices(t, func(t *testing.T, w *serviceWorld) {
			w.enableRenewal()
			c.change(w)
			r, err := ServicesStatus(t.Context(), w.app)
			w.check(err)
			if got := r.Services[0]; got.State != c.want || (r.Code() == 0) != (c.want == health.ServiceOK) {
				t.Errorf("%s: %+v with exit code %d, want %s", name, got, r.Code(), c.want)
			}
		})
	}
}
