package kube_test

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/port/wait"
)

func TestPatient(t *testing.T) {
	cases := map[string]struct {
		reason string
		err    error
		down   time.Duration
		after  time.Duration // at most
		fails  bool
	}{
		"Reload":    {"the load balancer has no server", syscall.ECONNREFUSED, 10 * time.Second, 11 * time.Second, false},
		"Busy":      {"the server refuses more requests", apierrors.NewTooManyRequests("busy", 1), 10 * time.Second, 11 * time.Second, false},
		"Down":      {"nothing answers any more", syscall.ECONNRESET, time.Hour, time.Minute, true},
		"Refused":   {"another attempt gets the same answer", apierrors.NewUnauthorized("no"), time.Hour, 0, true},
		"Forbidden": {"the same", forbidden, time.Hour, 0, true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, memory := time.Now(), kubetest.NewMemory()
				fails := func() error {
					if time.Since(began) < c.down {
						return c.err
					}
					return nil
				}
				if err := memory.Set(cm("a")); err != nil {
					t.Fatal(err)
				}
				memory.Intercept(func(kube.Verb, runtime.Object) error { return fails() })
				memory.HandleRaw("/readyz", func() ([]byte, error) { return []byte("body"), fails() })
				api := kube.Patient(memory, time.Minute)
				for _, read := range []func() error{
					func() error { return api.Get(t.Context(), cm("a")) },
					func() error { return api.List(t.Context(), &corev1.ConfigMapList{}, "", "") },
					func() error {
						body, err := api.Raw(t.Context(), "/readyz")
						if string(body) != "body" {
							t.Errorf("%s: the body is %q", c.reason, body)
						}
						return err
					},
				} {
					began = time.Now()
					err := read()
					if took := time.Since(began); (err != nil) != c.fails || took > c.after {
						t.Errorf("%s: %v after %s", c.reason, err, took)
					}
					var timeout *wait.TimeoutError
					if errors.As(err, &timeout) && !strings.Contains(err.Error(), c.err.Error()) {
						t.Errorf("%s: the error does not say why: %v", c.reason, err)
					}
				}
			})
		})
	}
}
