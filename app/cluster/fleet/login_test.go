package fleet

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/spec"
)

// silentFor returns a login whose calls all end a timeout after the first one has begun.
func silentFor(timeout time.Duration) func() error {
	end := sync.OnceValue(func() time.Time { return time.Now().Add(timeout) })
	return func() error {
		time.Sleep(time.Until(end()))
		return remote.ErrSilent
	}
}

func TestLostHostsGetNoHeadStart(t *testing.T) {
	const timeout = 10 * time.Second
	for name, c := range map[string]struct {
		lost []string
		// want is when the last host has answered, or has been given up.
		want time.Duration
	}{
		"BothNamed": {lost: []string{"cp-1", "cp-2"}, want: timeout},
		"NoneNamed": {want: headStart + timeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				plane := func(name string, login func() error) *Host {
					return &Host{Host: spec.Host{Name: name, Role: spec.ControlPlane}, login: login}
				}
				hosts := []*Host{plane("cp-1", silentFor(timeout)), plane("cp-2", silentFor(timeout)), plane("cp-3", func() error { return nil })}
				began := time.Now()
				tryCredentials(t.Context(), hosts, c.lost)
				Each(hosts, func(h *Host) { _ = h.login() })
				if took := time.Since(began); took != c.want {
					t.Errorf("the logins took %s, want %s", took, c.want)
				}
			})
		})
	}
}
