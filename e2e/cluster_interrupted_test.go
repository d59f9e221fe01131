//go:build linux && e2e && soak

package e2e

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestFleetInterrupted kills hactl cluster, drops its connections and cuts its machine off,
// while it creates a cluster and removes hosts. In between, it replaces a control plane twice.
func TestFleetInterrupted(t *testing.T) {
	o := nodes.Options{Name: "fleet-interrupted", Bare: true, ControlPlanes: 4, Workers: 2, LoadBalancers: 2}
	f := startFleet(t, o, "stacked")
	second := f.secondOperator(t)
	second.useJumpHosts(t)

	prerequisite(t, "Create", func(t *testing.T) {
		f.killAt(t, "apply", "connect: finished", "node facts: finished", "install hactl: started",
			"node prepare: binaries started", "node facts: progress", "init: certs started",
			"token create: finished")
		f.powerCutDuringJoins(t, second)
		second.change(t, "apply", "an interrupted run has left them")
	})
	f.cluster(t, "apply --yes", 0) // creates the cluster if that subtest is not selected
	f.hasNodes(t, "cp-2", "cp-1 cp-2 cp-3 worker-1")
	f.settled(t, "cp-2", 3)

	t.Run("SecondApply", func(t *testing.T) {
		head, list, _ := strings.Cut(f.file, "\nhosts:\n")
		hosts := slices.Collect(strings.Lines(list))
		slices.Reverse(hosts)
		f.file = head + "\nhosts:\n" + strings.Join(hosts, "")
		f.cluster(t, "apply", 0, "Nothing to do.")
		if kept := must(t, f.laptop, "find", "/root", "-type", "f", "-newer", "/usr/local/bin/hactl",
			"!", "-name", "known_hosts*", "!", "-name", "cluster.yaml"); kept != "" {
			t.Errorf("the runs have kept state:\n%s", kept)
		}
	})
	prerequisite(t, "Reinstalled", f.reinstalledControlPlane)
	t.Run("Replace", f.replaceUnderLoad)
	t.Run("DroppedConnections", func(t *testing.T) {
		f.file += "- {name: worker-2, address: 10.0.0.22}\n"
		f.edit(t, "worker-1,", "worker-1, absent: true,")
		second.file = f.file
		recordCommands(t, f.Node("worker-2"), "/root")
		code := second.interrupt(t, "apply", func(func()) { f.dropConnections(t) },
			"node prepare: binaries started", "token create: started", "join: kubelet-start started",
			"token delete: started", "node drain worker-1: drain started", "reset: cleanup-node started",
			"node remove worker-1: preflight started")
		if code != 0 {
			t.Errorf("the run has not outlasted its connections: exit code %d", code)
		}
		if commands := recordedChanges(t, f.Node("worker-2")); len(commands) <= 3 {
			t.Errorf("no command was repeated, so no connection was lost: %q", commands)
		}
		f.isReset(t, "worker-1")
		f.lacksNodes(t, "worker-1")
		kubectl(t, f.Node("cp-2"), "get", "node", "worker-2")
		f.settled(t, "cp-2", 3)
	})
	t.Run("Removal", func(t *testing.T) {
		f.edit(t, "cp-3,", "cp-3, absent: true,")
		f.edit(t, "worker-2,", "worker-2, absent: true,")
		f.killAt(t, "apply", "node drain cp-3: drain started", "cp-3: reset: remove-etcd-member started",
			"node drain worker-2: drain started", "worker-2: reset: preflight started")
		second.file = f.file
		second.cluster(t, "apply --yes", 0)
		f.isReset(t, "cp-3", "worker-2")
		f.lacksNodes(t, "cp-3", "worker-2")
		f.settled(t, "cp-2", 2)
	})
	t.Run("Reset", func(t *testing.T) {
		f.killAt(t, "reset", "cp-.: reset: preflight started")
		second.change(t, "reset")
		f.isReset(t, "cp-1", "cp-2", "cp-3", "cp-4", "worker-1", "worker-2")
	})
}

func (f *fleetLab) lacksNodes(t *testing.T, names ...string) {
	t.Helper()
	if left := kubectl(t, f.Node("cp-2"), append([]string{"get", "nodes", "--ignore-not-found"}, names...)...); left != "" {
		t.Errorf("the cluster still lists:\n%s", left)
	}
}

// powerCutDuringJoins takes the laptop away without a word to the hosts. The second operator is
// told who has the lock until it expires, and is killed as soon as it has the lock.
func (f *fleetLab) powerCutDuringJoins(t *testing.T, second *fleetLab) {
	var cut time.Time
	f.interrupt(t, "apply", func(func()) {
		second.cluster(t, "apply --yes", 5, "another operator", "root@"+f.laptop.Name())
		cut = time.Now()
		if err := errors.Join(f.laptop.CutOff(t.Context()), f.laptop.PowerOff(t.Context())); err != nil {
			t.Error(err)
		}
	}, "cp-.: join: preflight started")
	second.cluster(t, "apply --yes", 5, "another operator")
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		must(t, f.Node(name), "flock", "--timeout=120", "/run/hactl-operator.lock", "true")
	}
	second.killAt(t, "apply", "observe: started")
	took := time.Since(cut)
	if t.Logf("the second operator had the lock after %.1f s", took.Seconds()); took > budget.Time(40*time.Second) {
		t.Error("that is too late")
	}
	if err := f.laptop.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
}
