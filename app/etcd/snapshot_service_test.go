package etcd

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
)

// readOnly is a sandbox that does not let the service write to /backup.
type readOnly struct{ host.Host }

func (r readOnly) WriteFile(ctx context.Context, file string, data []byte, perm fs.FileMode) error {
	if path.Dir(file) == "/backup" {
		return syscall.EROFS
	}
	return r.Host.WriteFile(ctx, file, data, perm)
}

// enable reports what the service does, not what the command itself could do.
func TestScheduleIsTriedThroughSystemd(t *testing.T) {
	var ports app.Ports
	w, _, _ := scheduled(t, func(p *app.Ports) { ports = *p })
	in := SnapshotScheduleInput{Directory: "/backup", Every: 24 * time.Hour, Keep: 2, Plain: true}
	w.Host.SetService("hactl-snapshots.timer", host.ServiceStatus{})
	w.Host.SetService(autosnapshot.Service, host.ServiceStatus{})
	enable := func(service func() error) (*SnapshotScheduleResult, error) {
		w.Host.HandleService(autosnapshot.Service, func(a host.ServiceAction) error {
			if service() != nil {
				return &host.JobError{Unit: autosnapshot.Service, Action: a, Result: "failed"}
			}
			return nil
		})
		return SnapshotSchedule(t.Context(), &app.App{Ports: ports}, in, apptest.Silent)
	}
	runOn := func(h host.Host) func() error {
		return func() error {
			service := &app.App{Ports: ports}
			service.Host = h
			_, err := SnapshotScheduleRun(t.Context(), service, in, apptest.Silent)
			return err
		}
	}
	if r, err := enable(runOn(w.Host)); err != nil || path.Dir(r.Saved) != "/backup" {
		t.Fatalf("%+v, %v", r, err)
	}
	for says, service := range map[string]func() error{
		"cannot write snapshots to /backup": runOn(readOnly{w.Host}), // although none is due
		"hactl-snapshots.service fails":     func() error { return fs.ErrNotExist },
		"has not run":                       func() error { return nil },
	} {
		if _, err := enable(service); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want %q", err, says)
		}
	}
}

// opening counts the files that are opened.
type opening struct {
	host.Host
	count int
}

func (o *opening) Open(ctx context.Context, file string) (host.File, error) {
	o.count++
	return o.Host.Open(ctx, file)
}

// In a bucket, each snapshot that is opened costs requests.
func TestIdleRunOpensOneSnapshot(t *testing.T) {
	var ports app.Ports
	w, _, run := scheduled(t, func(p *app.Ports) { ports = *p })
	data := string(w.Read(SnapshotDir + "/" + run(0)))
	for i := range 20 {
		w.File(fmt.Sprintf("%s/cp-%d-202610%02dT000000Z.snapshot", SnapshotDir, i%3, i+1), data, 0o600)
	}
	h := &opening{Host: w.Host}
	ports.Host = h
	in := SnapshotScheduleInput{Directory: SnapshotDir, Every: 24 * time.Hour, Keep: 2, Plain: true}
	if r, err := SnapshotScheduleRun(t.Context(), &app.App{Ports: ports}, in, apptest.Silent); err != nil || r.Saved != "" || h.count != 1 {
		t.Errorf("opened %d: %+v, %v", h.count, r, err)
	}
}
