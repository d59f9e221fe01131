package restart_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
)

// vipNode is cp-1, which holds the address with a DaemonSet's kube-vip. Its kubelet starts the next pod after
// a second, and the kube-vip of cp-2 tries to get the Lease every four seconds.
type vipNode struct {
	*node
	// exiting are the hosts whose kube-vip is known not to work, and deaf is set if cp-2's only seems to.
	exiting []string
	deaf    bool
	// keepsLease makes the pod end without releasing the Lease.
	keepsLease bool
	// blockedUntil is when the rule for the loopback address expires.
	blockedUntil time.Time
}

func newVIPNode(t *testing.T) *vipNode {
	n := &vipNode{node: newNode(t)}
	n.lease(kubevip.DefaultLease().Name, "cp-1")
	n.startVIP()
	n.api.HandleRaw(holders.PodsPath, n.pods)
	n.host.Handle("iptables", n.iptables)
	n.runtime.OnSandbox(func(a cri.SandboxAction, s cri.Sandbox) error {
		if s.Pod != "kube-vip-cp-1" {
			if a == cri.Remove && s.Pod == "kube-apiserver-cp-1" {
				n.note("the address is on %s", n.holder())
			}
			return n.removed(a, s)
		}
		if a == cri.Remove {
			n.endVIP()
		}
		return nil
	})
	time.Sleep(2 * time.Second)
	return n
}

func (n *vipNode) holder() string {
	holder, _ := holders.Holder(context.Background(), n.api, kubevip.DefaultLease())
	return holder
}

func (n *vipNode) take(name string) {
	if n.holder() == "" {
		n.lease(kubevip.DefaultLease().Name, name)
	}
}

func (n *vipNode) startVIP() {
	n.runtime.SetSandbox(cri.Sandbox{ID: "pod-vip", Namespace: "kube-system", Pod: "kube-vip-cp-1", Ready: true})
}

func (n *vipNode) endVIP() {
	n.note("kube-vip ends")
	if !n.keepsLease && n.holder() == "cp-1" {
		n.lease(kubevip.DefaultLease().Name, "")
	}
	time.AfterFunc(time.Second, func() {
		if kubelet, _ := n.host.Services().Status(context.Background(), config.KubeletUnit); !kubelet.Active {
			return
		}
		n.startVIP()
		n.mu.Lock()
		blocked := time.Now().Before(n.blockedUntil)
		n.mu.Unlock()
		if !blocked {
			n.take("cp-1")
		}
	})
	if !n.deaf {
		time.AfterFunc(3900*time.Millisecond, func() { n.take("cp-2") })
	}
}

func (n *vipNode) iptables(argv []string) ([]byte, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch line := strings.Join(argv, " "); {
	case strings.Contains(line, "-A HACTL-RESTART -d 127.0.0.0/8") && strings.Contains(line, "--dport 6443"):
		var err error
		n.blockedUntil, err = time.Parse("2006-01-02T15:04:05", argv[slices.Index(argv, "--datestop")+1])
		return nil, err
	case strings.Contains(line, "-F HACTL-RESTART"):
		n.blockedUntil = time.Time{}
	}
	return nil, nil
}

func (n *vipNode) pods() ([]byte, error) {
	var list corev1.PodList
	for _, name := range []string{"cp-1", "cp-2"} {
		state := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
		if slices.Contains(n.exiting, name) {
			state = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{StartedAt: metav1.Now(), FinishedAt: metav1.Now()}}
		}
		c := corev1.Container{Name: "vip", Image: "kube-vip", Args: []string{"manager", "--arp", "--controlplane", "--address=10.0.0.9"}}
		list.Items = append(list.Items, corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kube-vip-" + name},
			Spec:       corev1.PodSpec{NodeName: name, Containers: []corev1.Container{c}},
			Status:     corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Name: "vip", State: state}}},
		})
	}
	return json.Marshal(list)
}

func (n *vipNode) restarter() *restart.Restarter {
	r := n.node.restarter()
	ownPods := r.Healthy
	r.Healthy = func(ctx context.Context, url string) error {
		if url != "https://10.0.0.9:6443/readyz" {
			return ownPods(ctx, url)
		}
		if n.holder() == "" {
			return syscall.EHOSTUNREACH
		}
		return nil
	}
	return r
}

// story returns the events that concern the address.
func (n *vipNode) story() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(n.events), func(e string) bool { return e != "kube-vip ends" && !strings.Contains(e, "address") })
}

func TestAddressMovesFirst(t *testing.T) {
	moved := []string{"kube-vip ends", "the address is on cp-2"}
	stays := []string{"the address is on cp-1"}
	stops := map[string]func(context.Context, *restart.Restarter) error{
		"Restart":  func(ctx context.Context, r *restart.Restarter) error { return r.Restart(ctx, "kube-apiserver", "etcd") },
		"Shutdown": func(ctx context.Context, r *restart.Restarter) error { return r.Shutdown(ctx) },
		"Kubelet": func(ctx context.Context, r *restart.Restarter) error {
			return r.RestartKubelet(ctx, func(context.Context) error { return nil })
		},
	}
	for name, c := range map[string]struct {
		reason string
		set    func(*vipNode)
		code   faults.Code
		want   []string
	}{
		"Holder": {reason: "its next pod is quicker than cp-2, but must not win", set: func(*vipNode) {}, want: moved},
		"Follower": {
			reason: "nothing to move", set: func(n *vipNode) { n.lease(kubevip.DefaultLease().Name, "cp-2") },
			want: []string{"the address is on cp-2"},
		},
		"ByHostname": {reason: "older versions write that", set: func(n *vipNode) {
			n.keepsLease = true
			n.lease(kubevip.DefaultLease().Name, "cp-1.lab")
		}, want: []string{"kube-vip ends", "the address is on cp-2"}},
		"Nobody": {
			reason: "cp-2 only seems to work, so the API server stays", set: func(n *vipNode) { n.deaf = true },
			code: faults.CodeUnsafe, want: []string{"kube-vip ends"},
		},
	} {
		for way, stop := range stops {
			t.Run(name+"/"+way, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					defer time.Sleep(time.Minute)
					n := newVIPNode(t)
					c.set(n)
					err := stop(t.Context(), n.restarter())
					if codeOf(err) != c.code || c.code == 0 && err != nil {
						t.Errorf("%s: got %v", c.reason, err)
					}
					if diff := cmp.Diff(c.want, n.story()); diff != "" {
						t.Errorf("%s: -want +got\n%s", c.reason, diff)
					}
					if kubelet, _ := n.host.Services().Status(t.Context(), config.KubeletUnit); err != nil && !kubelet.Active {
						t.Error("nothing would start kube-vip again")
					}
					n.host.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true}) // ends the timers
				})
			})
		}
	}
	for reason, set := range map[string]func(*vipNode){
		"the other kube-vip keeps exiting": func(n *vipNode) { n.exiting = []string{"cp-2"} },
		"its API server is down":           func(n *vipNode) { n.dead = []string{url(2)} },
		"no other API server works":        func(n *vipNode) { n.dead = []string{url(2), url(3)} },
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newVIPNode(t)
			set(n)
			r := n.restarter()
			r.AllowOutage = true
			n.check(r.Restart(t.Context(), "kube-apiserver"))
			if diff := cmp.Diff(stays, n.story()); diff != "" {
				t.Errorf("%s: -want +got\n%s", reason, diff)
			}
		})
	}
}

func TestAddressMovesWithoutPacketFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute)
		n := newVIPNode(t)
		n.host.Handle("iptables", nil)
		n.check(n.restarter().MoveAddress(t.Context()))
		if n.holder() != "cp-2" {
			t.Errorf("%q has the address after %q", n.holder(), n.story())
		}
	})
}

// TestKilledMoveEndsByItself looks at the moment at which hactl could be killed with the most in place.
func TestKilledMoveEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newVIPNode(t)
		n.deaf = true
		left := make(chan string, 1)
		time.AfterFunc(2*time.Second, func() {
			pods, _ := n.runtime.Sandboxes(context.Background())
			runs := slices.ContainsFunc(pods, func(s cri.Sandbox) bool { return s.Pod == "kube-vip-cp-1" })
			n.mu.Lock()
			defer n.mu.Unlock()
			blocked := time.Until(n.blockedUntil)
			left <- fmt.Sprintf("runs: %t, blocked for a while: %t", runs, blocked > 0 && blocked < 15*time.Second)
		})
		_ = n.restarter().MoveAddress(t.Context())
		if got := <-left; got != "runs: true, blocked for a while: true" {
			t.Error(got)
		}
	})
}
