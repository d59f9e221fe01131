package kube_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/port/wait"
)

func TestProbe(t *testing.T) {
	unready := apierrors.NewInternalError(errors.New("readyz check failed"))
	for name, c := range map[string]struct {
		err      error
		want     kube.State
		answered bool
	}{
		"Ready":        {nil, kube.Ready, true},
		"NotReady":     {unready, kube.Busy, true},
		"Slow":         {context.DeadlineExceeded, kube.Busy, false},
		"Refused":      {syscall.ECONNREFUSED, kube.Down, false},
		"NoKernel":     {&net.OpError{Op: "dial", Err: syscall.ETIMEDOUT}, kube.Down, false},
		"NoName":       {&net.DNSError{IsTimeout: true}, kube.Down, false},
		"Unauthorized": {apierrors.NewUnauthorized("no"), kube.Down, false},
	} {
		api := kubetest.NewMemory()
		api.HandleRaw("/readyz", func() ([]byte, error) { return []byte("[+]ping ok\n[-]etcd failed: reason withheld\n"), c.err })
		got := kube.Probe(t.Context(), api, time.Hour)
		if got.State != c.want || got.Answered != c.answered || c.err == error(unready) && !slices.Equal(got.Failing, []string{"etcd"}) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// TestConfirm: a busy server is waited for, and one that is down is not.
func TestConfirm(t *testing.T) {
	for name, c := range map[string]struct {
		err           error
		lasts, within time.Duration
		want          kube.State
	}{
		"Stalls":  {context.DeadlineExceeded, 8 * time.Second, 9 * time.Second, kube.Ready},
		"Frozen":  {context.DeadlineExceeded, time.Hour, wait.Busy, kube.Busy},
		"Refused": {syscall.ECONNREFUSED, 8 * time.Second, 0, kube.Down},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, api := time.Now(), kubetest.NewMemory()
				api.HandleRaw("/readyz", func() ([]byte, error) {
					if time.Since(began) < c.lasts {
						return nil, c.err
					}
					return nil, nil
				})
				if got := kube.Confirm(t.Context(), api); got.State != c.want || time.Since(began) > c.within {
					t.Errorf("%+v after %s", got, time.Since(began))
				}
			})
		})
	}
}
