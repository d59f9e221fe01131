package kubelet

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestHurryRegistration(t *testing.T) {
	cases := map[string]struct {
		reason string
		age    time.Duration // 0: not started by this run
		want   bool
	}{
		"Soon":  {"the next try is near", 3 * time.Second, false},
		"Pods":  {"it registers at once, but may list its pods only in 13 s", 12500 * time.Millisecond, true},
		"Late":  {"the next try is 6 s away", 6500 * time.Millisecond, true},
		"Older": {"nothing tells when it tries", 0, true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := hosttest.NewMemory()
				m.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true})
				task := &Task{Host: m}
				if c.age > 0 {
					task.started = time.Now().Add(-c.age)
				}
				for i, want := range []bool{c.want, false} { // a second call finds it young
					if c.age > 0 && !c.want && i > 0 {
						break
					}
					got, err := task.RestartForRegistration(t.Context())
					if err != nil || got != want {
						t.Errorf("%s: call %d: got %v, %v; want %v", c.reason, i, got, err, want)
					}
				}
			})
		})
	}
	if _, err := (&Task{Host: hosttest.NewMemory()}).RestartForRegistration(t.Context()); err == nil {
		t.Error("no error without a kubelet")
	}
}
