//go:build e2e

package host_test

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/internal/port/host"
)

// TestSystemdConformance runs as root on a machine with systemd.
func TestSystemdConformance(t *testing.T) {
	const name, file = "hactl-conformance.service", "/etc/systemd/system/hactl-conformance.service"
	const text = "[Service]\nExecStart=/bin/sleep infinity\nExecReload=/bin/true\n[Install]\nWantedBy=multi-user.target\n"
	l := local(t, "")
	disable := func() error {
		_, err := l.Exec(t.Context(), "systemctl", "disable", "--now", name)
		return err
	}
	testServices(t, func(t *testing.T) host.Host {
		if err := errors.Join(l.WriteFile(t.Context(), file, []byte(text), 0o644),
			l.Services().Reload(t.Context()), disable()); err != nil {
			t.Fatal(err)
		}
		return l
	}, name)
	t.Run("RestartOutOfCrashLoop", func(t *testing.T) {
		const unit = "hactl-crashing.service"
		const loop = `systemd-run -q -u $0 -p Restart=always -p RestartSec=1 sh -c 'test -e /run/hactl-mended && exec sleep 60'
			until [ $(systemctl show --value -p NRestarts $0) != 0 ]; do sleep 0.1; done; sleep 0.2; touch /run/hactl-mended`
		_, err := l.Exec(t.Context(), "sh", "-ec", loop, unit)
		err = errors.Join(err, l.Services().Restart(t.Context(), unit))
		status, unread := l.Services().Status(t.Context(), unit)
		err = errors.Join(err, unread, l.Services().Stop(t.Context(), unit), l.Remove(t.Context(), "/run/hactl-mended"))
		if err != nil || !status.Active || status.Restarts != 0 {
			t.Errorf("got %+v and %v, want an active unit without restarts", status, err)
		}
	})
	if err := errors.Join(disable(), l.Remove(t.Context(), file), l.Services().Reload(t.Context())); err != nil {
		t.Error(err)
	}
}
