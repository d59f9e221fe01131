package restart_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
)

// A paused kubelet that systemd has brought back begins to start the earlier pods. One of them may appear just before
// the kubelet restarts, and answer before the next kubelet has started anything.
func TestAnEarlierPodThatStartsLateProvesNoManifest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name, uid = "kube-scheduler", "kube-scheduler:v1"
		n := newNode(t)
		time.Sleep(2 * time.Second)
		isLate := true
		n.runtime.OnSandbox(func(a cri.SandboxAction, s cri.Sandbox) error {
			if isLate {
				return nil
			}
			return n.removed(a, s)
		})
		n.host.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
			if !isLate || a == host.PauseService {
				return nil
			}
			isLate = false
			time.Sleep(50 * time.Millisecond)
			n.runtime.SetSandbox(cri.Sandbox{ID: "late", Namespace: "kube-system", Pod: name + "-cp-1", PodUID: uid, Ready: true})
			n.runtime.SetContainer(cri.Container{
				ID: "late", Namespace: "kube-system", Pod: name + "-cp-1", PodUID: uid, Name: name, State: cri.Running, CreatedAt: time.Now(),
			})
			time.Sleep(50 * time.Millisecond)
			time.AfterFunc(3*time.Second, func() { n.start(name, 0) })
			return nil
		})
		err := n.restarter().Swap(t.Context(), n.manifests("broken", name))
		if got := n.versions(); err == nil || got != "v1 v1 v1 v1" {
			t.Errorf("the manifests have %s after: %v", got, err)
		}
		time.Sleep(20 * time.Second) // for the kubelet
	})
}
