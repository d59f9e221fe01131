package kubevip

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func podOf(image string, args []string, variables ...string) *corev1.Pod {
	c := corev1.Container{Name: "main", Image: image, Args: args}
	for i := 0; i < len(variables); i += 2 {
		c.Env = append(c.Env, corev1.EnvVar{Name: variables[i], Value: variables[i+1]})
	}
	return &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "sidecar", Image: "pause"}, c}}}
}

func TestFind(t *testing.T) {
	const image = "example.org/kube-vip/kube-vip:v1.2.3"
	manager := []string{"manager"}
	usual := Lease{Namespace: "kube-system", Name: "plndr-cp-lock", Duration: 15 * time.Second, Retry: 2 * time.Second}
	found := func(l Lease, addresses ...string) *Instance {
		return &Instance{Container: "main", Addresses: addresses, Lease: l}
	}
	for _, c := range []struct {
		reason string
		pod    *corev1.Pod
		want   *Instance
	}{
		{"the guide's manifest", podOf(image, manager, "vip_arp", "true", "cp_enable", "true", "address", "10.0.0.9"), found(usual, "10.0.0.9")},
		{
			"the older variable, and its own Lease",
			podOf(image, manager, "cp_enable", "true", "vip_address", "10.0.0.9", "vip_leaderelection", "true",
				"vip_leasename", "lock", "cp_namespace", "vip", "vip_leaseduration", "5", "vip_retryperiod", "1"),
			found(Lease{Namespace: "vip", Name: "lock", Duration: 5 * time.Second, Retry: time.Second}, "10.0.0.9"),
		},
		{
			"a Lease with its namespace",
			podOf(image, manager, "vip_arp", "true", "cp_enable", "true", "address", "10.0.0.9", "vip_leasename", "vip/lock", "cp_namespace", "other"),
			found(Lease{Namespace: "vip", Name: "lock", Duration: usual.Duration, Retry: usual.Retry}, "10.0.0.9"),
		},
		{"the first versions", podOf(image, []string{"start"}, "vip_arp", "true", "vip_address", "10.0.0.9"), found(usual, "10.0.0.9")},
		{"flags", podOf(image, []string{"manager", "--controlplane", "--arp", "--address", "API.example.org"}), found(usual, "api.example.org")},
		{
			"a renamed image with two families",
			podOf("mirror/vip@sha256:00", manager, "vip_arp", "true", "cp_enable", "True", "address", "10.0.0.9, FD00:0::9"),
			found(usual, "10.0.0.9", "fd00::9"),
		},
		{"BGP elects nobody", podOf(image, manager, "bgp_enable", "true", "cp_enable", "true", "address", "10.0.0.9"), found(Lease{}, "10.0.0.9")},
		{"an address from elsewhere", podOf(image, manager, "vip_arp", "true", "cp_enable", "true", "vip_retryperiod", "-1"), found(usual)},
		{"only Services", podOf(image, manager, "vip_arp", "true", "svc_enable", "true", "address", "10.0.0.9"), nil},
		{"a variable overrides a flag", podOf(image, []string{"manager", "--controlplane"}, "cp_enable", "false"), nil},
		{"another program", podOf("nginx", []string{"start"}, "cp_enable", "true", "address", "10.0.0.9"), nil},
	} {
		if diff := cmp.Diff(c.want, Find(c.pod)); diff != "" {
			t.Errorf("%s: -want +got\n%s", c.reason, diff)
		}
	}
}

func TestState(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	ago := func(seconds time.Duration) metav1.Time { return metav1.NewTime(now.Add(-seconds * time.Second)) }
	runs := func(since time.Duration) corev1.ContainerState {
		return corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: ago(since)}}
	}
	ran := func(from, to time.Duration) corev1.ContainerState {
		return corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{StartedAt: ago(from), FinishedAt: ago(to)}}
	}
	waits := func(reason string) corev1.ContainerState {
		return corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason}}
	}
	var none corev1.ContainerState
	for _, c := range []struct {
		reason      string
		state, last corev1.ContainerState
		want        State
	}{
		{"new", runs(1), none, Running},
		{"restarted after a long run", runs(1), ran(900, 2), Running},
		{"recovered from a loop", runs(60), ran(90, 90), Running},
		{"seen between two exits", runs(0), ran(20, 20), Exiting},
		{"exits with 0", ran(3, 3), none, Exiting},
		{"waits for its next exit", waits("CrashLoopBackOff"), ran(20, 19), Exiting},
		{"has lost its Lease once", ran(900, 1), none, Starting},
		{"is being created", waits("ContainerCreating"), none, Starting},
		{"has no image", waits("ImagePullBackOff"), ran(900, 100), Stopped},
	} {
		status := corev1.ContainerStatus{Name: "main", State: c.state, LastTerminationState: c.last}
		pod := &corev1.Pod{Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{status}}}
		if got := (&Instance{Container: "main"}).State(pod, now); got != c.want {
			t.Errorf("%s: got %q, want %q", c.reason, got, c.want)
		}
	}
}
