package replacement

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri/critest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

const before = `apiVersion: v1
kind: Pod
metadata: {name: etcd}
spec:
  containers:
  - name: etcd
    image: etcd:1
    command:
    - etcd
    - --name=cp-1
    - --initial-advertise-peer-urls=https://10.0.0.11:2380
    - --initial-cluster=cp-1=https://10.0.0.11:2380
`

var next = etcd.Initial{Cluster: "cp-2=https://10.0.0.12:2380,cp-1=https://10.0.0.11:2380", State: etcd.StateExisting}

// newTask is for a machine with the copy of an interrupted run and this manifest of etcd, "" for none.
func newTask(t *testing.T, now string, cluster etcd.Cluster) *Task {
	t.Helper()
	h := hosttest.NewMemory()
	task := &Task{
		Node: staticpods.Node{Host: h, Name: "cp-1"}, File: staticpod.Path(config.ManifestsDir, etcdmember.PodName), Member: "cp-1",
		Endpoints: []string{"https://10.0.0.12:2379"},
		Dial: func(string, string) membership.Dial {
			return func(context.Context, []string) (etcd.Cluster, func() error, error) {
				return cluster, func() error { return nil }, nil
			}
		},
	}
	for path, text := range map[string]string{task.kept(): before, task.File: now} {
		if text == "" {
			continue
		}
		if err := h.WriteFile(t.Context(), path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return task
}

// TestBroken: the next replacement is a new one if the member that an earlier run has made fails,
// even if that run was killed before its last step.
func TestBroken(t *testing.T) {
	for _, dead := range []bool{false, true} {
		cluster := etcdtest.NewMemory("cp-2", "https://10.0.0.12:2380")
		for name, peer := range map[string]string{"cp-1": "https://10.0.0.11:2380", "cp-3": "https://10.0.0.13:2380"} {
			cluster.Join(name, peer)
		}
		if dead {
			if err := cluster.Kill("cp-1"); err != nil {
				t.Fatal(err)
			}
		}
		task := newTask(t, joining(before, "cp-1=https://10.0.0.11:2380", next), cluster)
		if err := workflow.Run(t.Context(), Phases()[:1], task, workflow.Options{}); err != nil || task.placed == dead {
			t.Errorf("the member is dead: %t; the earlier run continues: %t, %v", dead, task.placed, err)
		}
	}
}

// TestAddressReused: the member of another machine that has got the address stays, even with force.
func TestAddressReused(t *testing.T) {
	cluster := etcdtest.NewMemory("cp-2", "https://10.0.0.12:2380")
	cluster.Join("cp-3", "https://10.0.0.13:2380")
	cluster.Join("cp-1", "https://10.0.0.11:2380")
	task := newTask(t, "", cluster)
	task.Force, task.Imagined, task.Now = true, true, time.Now
	task.Timeouts.Default()
	log := nodefiles.WAL(config.DefaultEtcdDir) + "/0.wal"
	if err := task.Host.WriteFile(t.Context(), log, etcdtest.LogHead(7, etcdtest.MemoryClusterID), 0o600); err != nil {
		t.Fatal(err)
	}
	err := workflow.Run(t.Context(), Phases(), task, workflow.Options{})
	if err == nil || !strings.Contains(err.Error(), "another machine") {
		t.Errorf("got %v", err)
	}
	if list, err := cluster.Members(t.Context()); err != nil || len(list) != 3 || !nodefiles.Any(t.Context(), task.Host, log) {
		t.Errorf("members %v, %v; the data is at its place: %t", list, err, nodefiles.Any(t.Context(), task.Host, log))
	}
}

// TestDoesNotStop: if the old pod cannot be removed, the member and its manifest stay as they were found.
func TestDoesNotStop(t *testing.T) {
	for name, manifest := range map[string]string{"First": before, "Resumed": ""} {
		t.Run(name, func(t *testing.T) {
			cluster := etcdtest.NewMemory("cp-2", "https://10.0.0.12:2380")
			cluster.Join("cp-3", "https://10.0.0.13:2380")
			cluster.Join("cp-1", "https://10.0.0.11:2380")
			task, runtime, mute := newTask(t, manifest, cluster), critest.NewMemory(), errors.New("no answer")
			task.Host.(*hosttest.Memory).SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true})
			runtime.Break(mute)
			task.Runtime, task.Force, task.Now = runtime, true, time.Now
			task.Timeouts.Default()
			if err := workflow.Run(t.Context(), Phases(), task, workflow.Options{}); !errors.Is(err, mute) {
				t.Fatalf("got %v, want %v", err, mute)
			}
			if now, err := nodefiles.ReadIfExists(t.Context(), task.Host, task.File); err != nil || string(now) != manifest {
				t.Errorf("the manifest is %q, %v; want %q", now, err, manifest)
			}
			if list, err := cluster.Members(t.Context()); err != nil || len(list) != 3 || !task.Found(t.Context()) {
				t.Errorf("members %v, %v; the command can be repeated: %t", list, err, task.Found(t.Context()))
			}
		})
	}
}

// TestStale: the copy of a run that was not repeated does not replace a manifest that was changed
// since, such as by an upgrade.
func TestStale(t *testing.T) {
	upgraded := strings.Replace(before, "etcd:1", "etcd:2", 1)
	for name, c := range map[string]struct {
		now, text string
		placed    bool
	}{
		"Stopped":  {"", before, false},
		"Begun":    {before, before, false},
		"Placed":   {joining(before, "cp-1=https://10.0.0.11:2380", next), before, true},
		"Upgraded": {upgraded, upgraded, false},
	} {
		t.Run(name, func(t *testing.T) {
			task := newTask(t, c.now, nil)
			if err := task.load(t.Context()); err != nil {
				t.Fatal(err)
			}
			if task.placed != c.placed || task.text != c.text {
				t.Errorf("placed %t, want %t; the member would be started with\n%s", task.placed, c.placed, task.text)
			}
		})
	}
}
