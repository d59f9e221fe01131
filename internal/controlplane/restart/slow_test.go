package restart_test

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/port/cri"
)

// An API server that has exited while etcd was starting is not broken.
func TestSlowEtcd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		r, began := n.restarter(), time.Now()
		r.Healthy = func(context.Context, string) error {
			if time.Since(began) < time.Minute {
				return syscall.ECONNREFUSED
			}
			return nil
		}
		n.runtime.OnSandbox(func(a cri.SandboxAction, s cri.Sandbox) error {
			if a == cri.Remove && s.Pod == "kube-apiserver-cp-1" {
				n.runtime.SetContainer(cri.Container{
					ID: "first", Namespace: "kube-system", Pod: "starting", Name: "kube-apiserver", State: cri.Running,
				})
			}
			return n.removed(a, s)
		})
		time.AfterFunc(50*time.Second, func() {
			n.runtime.SetContainer(cri.Container{
				ID: "third", Namespace: "kube-system", Pod: "kube-apiserver-cp-1", Name: "kube-apiserver",
				State: cri.Exited, Attempt: 2, CreatedAt: time.Now(),
			})
		})
		time.AfterFunc(70*time.Second, func() { n.start("kube-apiserver", 3) })
		n.check(r.Restart(t.Context(), "etcd"))
	})
}
