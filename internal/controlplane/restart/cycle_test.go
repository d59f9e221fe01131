package restart_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// manifests returns those of components in one version.
func (n *node) manifests(version string, components ...string) map[string][]byte {
	manifests := map[string][]byte{}
	for _, c := range components {
		data, err := staticPod(c, version).YAML()
		n.check(err)
		manifests[c] = data
	}
	return manifests
}

// versions returns those of the manifests, in the order of staticpods.Components.
func (n *node) versions() string {
	var list []string
	for _, c := range staticpods.Components() {
		pod, err := staticpod.Read(context.Background(), n.host, config.ManifestsDir, c)
		n.check(err)
		list = append(list, strings.TrimPrefix(pod.Spec.Containers[0].Image, c+":"))
	}
	return strings.Join(list, " ")
}

// noteKubelet notes what happens to the kubelet, and the manifests that it would find.
func (n *node) noteKubelet() {
	n.host.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
		n.note("kubelet: %s with %s", a, n.versions())
		return nil
	})
}

func TestOneRestartOfTheKubeletSwapsAllComponents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		n.noteKubelet()
		n.check(n.restarter().Swap(t.Context(), n.manifests("v2", staticpods.Components()...)))
		const turn = " ends in the turn of cp-1"
		want := []string{
			"kubelet: pause with v1 v1 v1 v1",
			"kube-scheduler" + turn, "kube-controller-manager" + turn, "kube-apiserver" + turn, "etcd" + turn,
			"kubelet: restart with v2 v2 v2 v2",
		}
		if diff := cmp.Diff(want, n.events); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
	})
}

func TestTheOnlyAPIServerStartsWithoutTheLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		n.noteKubelet()
		n.dead = []string{url(2), url(3)}
		r := n.restarter()
		r.AllowOutage = true
		n.check(r.Swap(t.Context(), n.manifests("v2", "kube-apiserver", "kube-controller-manager", "kube-scheduler")))
		want := []string{
			"kubelet: pause with v1 v1 v1 v1", "kube-apiserver ends", "kubelet: restart with v1 v2 v1 v1",
			"kubelet: pause with v1 v2 v1 v1", "kube-scheduler ends", "kube-controller-manager ends", "kubelet: restart with v1 v2 v2 v2",
		}
		if diff := cmp.Diff(want, n.events); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
	})
}

func TestABrokenAPIServerTakesAllComponentsBackInOneRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		n.noteKubelet()
		manifests := n.manifests("v2", "kube-controller-manager", "kube-scheduler")
		manifests["kube-apiserver"] = n.manifests("broken", "kube-apiserver")["kube-apiserver"]
		if err := n.restarter().Swap(t.Context(), manifests); err == nil || !strings.Contains(err.Error(), "unknown flag") {
			t.Errorf("the new API server is broken: %v", err)
		}
		got := slices.DeleteFunc(n.events, func(e string) bool { return !strings.HasPrefix(e, "kubelet: restart") })
		if diff := cmp.Diff([]string{"kubelet: restart with v1 broken v2 v2", "kubelet: restart with v1 v1 v1 v1"}, got); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
		time.Sleep(10 * time.Second) // for the kubelet
	})
}

// A unit with a short RestartSec has started the earlier leaders again by the time that the API server has ended.
func TestAKubeletThatIsBackEarlyKeepsNoEarlierPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		n.runtime.OnSandbox(func(a cri.SandboxAction, s cri.Sandbox) error {
			if a == cri.Remove && s.Pod == "kube-apiserver-cp-1" {
				n.host.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true})
				time.Sleep(2 * time.Second)
			}
			return n.removed(a, s)
		})
		n.check(n.restarter().Swap(t.Context(), n.manifests("v2", "kube-apiserver", "kube-scheduler")))
		list, err := n.runtime.Containers(t.Context(), cri.Filter{Name: "kube-scheduler"})
		n.check(err)
		if len(list) != 1 || list[0].PodUID != "kube-scheduler:v2" {
			t.Errorf("the schedulers are %+v", list)
		}
	})
}

func TestAnInterruptionLeavesTheKubeletRunningAndTheManifestsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		n.runtime.OnSandbox(func(a cri.SandboxAction, s cri.Sandbox) error {
			if a == cri.Remove {
				cancel()
			}
			return n.removed(a, s)
		})
		if n.restarter().Swap(ctx, n.manifests("v2", "kube-apiserver", "kube-scheduler")) == nil {
			t.Error("the interruption is not reported")
		}
		time.Sleep(10 * time.Second)
		n.check(n.answers("kube-scheduler"))
		if got := n.versions(); got != "v1 v1 v1 v1" {
			t.Errorf("the manifests have %s", got)
		}
	})
}

// The same command may follow a kill before systemd has brought the kubelet back.
func TestASwapGoesOnWhileTheKubeletIsStillPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		before := n.manifests("v1", "kube-scheduler")["kube-scheduler"]
		n.check(n.host.WriteFile(t.Context(), config.ManifestsDir+"/.kube-scheduler.yaml.before", before, 0o600))
		n.check(n.host.Services().Pause(t.Context(), config.KubeletUnit))
		n.check(n.restarter().Swap(t.Context(), n.manifests("v2", "kube-scheduler")))
		if got := n.versions(); got != "v1 v1 v1 v2" {
			t.Errorf("the manifests have %s", got)
		}
	})
}

// The other API server is ready, but takes nothing over while etcd lacks its quorum.
func TestOneOfTwoEtcdMembersStartsWithoutTheLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(time.Minute)
		members, err := n.etcd.Members(t.Context())
		n.check(err)
		third := slices.IndexFunc(members, func(m etcd.Member) bool { return m.Name == "cp-3" })
		n.check(n.etcd.Remove(t.Context(), members[third].ID))
		n.dead = []string{url(3)}
		n.noteKubelet()
		r := n.restarter()
		r.AllowOutage = true
		n.check(r.Swap(t.Context(), n.manifests("v2", staticpods.Components()...)))
		got := slices.DeleteFunc(n.events, func(e string) bool { return !strings.HasPrefix(e, "kubelet: restart") })
		if diff := cmp.Diff([]string{"kubelet: restart with v2 v2 v1 v1", "kubelet: restart with v2 v2 v2 v2"}, got); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
	})
}

func TestASwapThatWasKilledBetweenTwoManifestsWritesOnlyTheSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		before := n.manifests("v1", "kube-apiserver")["kube-apiserver"]
		n.check(n.host.WriteFile(t.Context(), config.ManifestsDir+"/.kube-apiserver.yaml.before", before, 0o600))
		n.check(staticPod("kube-apiserver", "v2").Write(t.Context(), n.host, config.ManifestsDir))
		n.check(n.restarter().Swap(t.Context(), n.manifests("v2", "kube-apiserver", "kube-scheduler")))
		if got := n.versions(); got != "v1 v2 v1 v2" {
			t.Errorf("the manifests have %s", got)
		}
	})
}

func TestALeaderThatKeepsItsManifestEndsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		n.lease("kube-scheduler", "cp-1.lab_1")
		n.runtime.OnSandbox(func(a cri.SandboxAction, s cri.Sandbox) error {
			if a == cri.Remove && s.Pod == "kube-apiserver-cp-1" { // the kubelet is back early, and starts the scheduler
				n.host.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true})
				time.Sleep(2 * time.Second)
			}
			return n.removed(a, s)
		})
		n.check(n.restarter().Swap(t.Context(), n.manifests("v2", "kube-apiserver")))
		want := []string{"kube-scheduler ends in the turn of cp-1", "kube-apiserver ends in the turn of cp-1"}
		if diff := cmp.Diff(want, n.events); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
	})
}

func TestALeaseThatAnotherHasTakenMeanwhileStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		l := n.lease("kube-scheduler", "cp-1.lab_1")
		n.runtime.OnSandbox(func(a cri.SandboxAction, s cri.Sandbox) error {
			n.lease("kube-scheduler", "cp-2.lab_1")
			return n.removed(a, s)
		})
		n.check(n.restarter().Restart(t.Context(), "kube-scheduler"))
		n.check(n.api.Get(t.Context(), l))
		if got := *l.Spec.HolderIdentity; got != "cp-2.lab_1" {
			t.Errorf("the Lease names %q", got)
		}
	})
}
