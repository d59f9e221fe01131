//go:build linux && e2e && soak

package e2e

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/nodeinfo"
)

var overtakenHosts = []string{"cp-1", "cp-2", "cp-3", "worker-1"}

// TestOvertaken lets the laptop fall asleep during an upgrade and during a reboot. A colleague finishes each, and then
// the laptop wakes up with its old plan.
func TestOvertaken(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "overtaken", ControlPlanes: 3, Workers: 1, From: build.PatchBefore}, "stacked")
	installCrictl(t, f.Lab)
	old, next := f.Versions().Kubernetes, f.Next().Kubernetes
	f.edit(t, next, old+"\nnetworking: {podSubnet: "+podCIDR+"}")
	f.edit(t, "kind: Hosts\npodNetwork: flannel\n", localMirror)
	colleague := f.secondOperator(t)
	fatalIf(t, f.PodNetwork(t.Context(), podCIDR))
	f.change(t, "apply")

	t.Run("Upgrade", func(t *testing.T) {
		f.edit(t, old, next)
		f.isOvertaken(t, colleague, "apply --no-snapshot --adopt-kubelets", "^cp-.: upgrade apply.*: control-plane started")
		runsVersion(t, f.Node("cp-1"), next, overtakenHosts...)
	})
	t.Run("Reboot", func(t *testing.T) {
		due := []string{"cp-2", "worker-1"}
		for _, name := range due {
			must(t, f.Node(name), "touch", "/run/reboot-required")
		}
		const bootID = "/proc/sys/kernel/random/boot_id"
		f.isOvertaken(t, colleague, "reboot --if-needed --run 'cat "+bootID+" >>/root/boots'", "^cp-2: node reboot: reboot finished")
		for _, name := range due {
			if boots := strings.Fields(must(t, f.Node(name), "cat", "/root/boots", bootID)); len(boots) != 2 || boots[0] == boots[1] {
				t.Errorf("%s has not booted exactly once: %q", name, boots)
			}
		}
	})
}

// isOvertaken suspends the laptop at a point of a command, with hactl and all its ssh processes. The colleague runs
// the same command to its end. The old run must then stop, and leave the hosts as the colleague has left them.
func (f *fleetLab) isOvertaken(t *testing.T, colleague *fleetLab, args, point string) {
	colleague.file = f.file
	var finished map[string]string
	end := f.disturb(t, args, point, func(string) {
		fatalIf(t, f.laptop.Pause())
		defer func() { fatalIf(t, f.laptop.Resume()) }()
		time.Sleep(nodeinfo.HeartbeatLimit + 10*time.Second) // the hosts release the lock by their clocks
		colleague.change(t, args)
		f.settled(t, "cp-1", 3)
		finished = f.quietState(t)
	})
	end.isOvertakenBy(t, "root@"+colleague.laptop.Name())
	if diff := cmp.Diff(finished, f.hostStates(t)); diff != "" {
		t.Errorf("the old run has changed the hosts (-before +after):\n%s", diff)
	}
	f.cluster(t, "status", 0)
}

// runEnd is the exit code of a run of hactl cluster, and its error.
type runEnd struct {
	exitCode  int
	What, Why string
	Fix       []string
}

// attempt runs hactl cluster once, whatever its exit code, and passes each event to see in the form of a point.
func (f *fleetLab) attempt(t *testing.T, args string, see func(event string)) runEnd {
	t.Helper()
	var end runEnd
	code := f.followLines(t, args, func(line string, _ func()) {
		var kind struct{ Type string }
		if json.Unmarshal([]byte(line), &kind) == nil && kind.Type == "error" {
			fatalIf(t, json.Unmarshal([]byte(line), &end))
		}
		see(logFleetEvent(t, line))
	})
	end.exitCode = code
	return end
}

// disturb runs hactl cluster once, and calls do at a point, with the name of the host there. See interrupt for points.
func (f *fleetLab) disturb(t *testing.T, args, point string, do func(host string)) runEnd {
	t.Helper()
	at, isReached := regexp.MustCompile(point), false
	end := f.attempt(t, args, func(event string) {
		if !isReached && at.MatchString(event) {
			isReached = true
			t.Logf("disturbed at %q", event)
			host, _, _ := strings.Cut(event, ":")
			do(host)
		}
	})
	if !isReached {
		t.Fatalf("hactl cluster %s never reached %q", args, point)
	}
	return end
}

var timeOfDay = regexp.MustCompile(`\d\d:\d\d`)

func (e runEnd) isOvertakenBy(t *testing.T, operator string) {
	t.Helper()
	text := e.What + "\n" + e.Why
	saysAll := strings.Contains(text, "overtaken") && strings.Contains(text, operator) && timeOfDay.MatchString(text)
	if e.exitCode != 5 || !saysAll {
		t.Errorf("the old run ends with %d, want 5, and that %s has overtaken it, and when:\n%s", e.exitCode, operator, text)
	}
	if len(e.Fix) != 1 || !strings.Contains(e.Fix[0], "hactl cluster status") || strings.Count(e.Fix[0], "hactl ") != 1 {
		t.Errorf("the old run advises %q, want only hactl cluster status", e.Fix)
	}
}

// hostStates returns what a run may change: each host's boot, services, containers and files, and the cordons.
func (f *fleetLab) hostStates(t *testing.T) map[string]string {
	t.Helper()
	const script = `cat /proc/sys/kernel/random/boot_id
		systemctl show --property InvocationID kubelet containerd haproxy keepalived
		crictl ps --quiet | sort
		find /etc/kubernetes /var/lib/hactl -type f -size -1024k -exec sha256sum {} + | sort -k 2
		find /var/lib/kubelet /usr/local/bin -maxdepth 1 -type f -size -1024k -exec sha256sum {} + | sort -k 2
		find /usr/local/bin -maxdepth 1 -name 'kube*' -printf '%p %i %l\n' | sort`
	const cordons = "jsonpath={range .items[*]}{.metadata.uid} {.spec.unschedulable}; {end}"
	states := map[string]string{"Nodes": kubectl(t, f.Node("cp-1"), "get", "nodes", "-o", cordons)}
	for _, name := range overtakenHosts {
		states[name] = must(t, f.Node(name), "sh", "-c", script)
	}
	return states
}

// quietState returns the hostStates once the pods of the last check and drain have ended or started.
func (f *fleetLab) quietState(t *testing.T) map[string]string {
	t.Helper()
	states, since := f.hostStates(t), time.Now()
	eventually(t, time.Minute, "hosts that stay as they are", func() (bool, string) {
		time.Sleep(2 * time.Second) // each look starts many processes
		now := f.hostStates(t)
		diff := cmp.Diff(states, now)
		if diff != "" {
			states, since = now, time.Now()
		}
		return time.Since(since) > 10*time.Second, diff
	})
	return states
}
