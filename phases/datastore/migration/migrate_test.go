package migration

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	oldData = nodefiles.SQLiteFile
	newData = config.DefaultEtcdDir + "/" + member + "/db"
)

var errKilled = errors.New("killed")

// node is a machine in memory with kine, and a kubelet that starts the static pods of etcd and an API
// server.
type node struct {
	*hosttest.Memory
	t       *testing.T
	runtime *critest.Memory
	fuse    int  // the change that fails, and all after it
	broken  bool // the API server does not get ready with etcd
	failing bool // the pod of the API server has been without a datastore, and the kubelet waits
	size    int64
	tasks   int
	// moves says that the old datastore has the announcement of the migration, and copied that the new
	// one has it.
	moves, copied bool
}

func (n *node) change() error {
	if n.fuse--; n.fuse < 0 {
		return errKilled
	}
	return nil
}

func (n *node) Rename(ctx context.Context, from, to string) error {
	if err := n.change(); err != nil {
		return err
	}
	return n.Memory.Rename(ctx, from, to)
}

func (n *node) WriteFile(ctx context.Context, file string, data []byte, perm fs.FileMode) error {
	if err := n.change(); err != nil {
		return err
	}
	return n.Memory.WriteFile(ctx, file, data, perm)
}

func (n *node) Remove(ctx context.Context, file string) error {
	if err := n.change(); err != nil {
		return err
	}
	return n.Memory.Remove(ctx, file)
}

func (n *node) RemoveAll(ctx context.Context, paths ...string) error {
	for _, p := range paths {
		if err := n.change(); err != nil {
			return err
		}
		if err := n.Memory.RemoveAll(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

func newNode(t *testing.T) *node {
	n := &node{Memory: hosttest.NewMemory(), t: t, runtime: critest.NewMemory(), fuse: 1000}
	write := func(file, text string) { check(t, n.Memory.WriteFile(t.Context(), file, []byte(text), 0o600)) }
	write(staticpod.Path(config.ManifestsDir, apiServer), "{}")
	write(staticpod.Path(nodefiles.MigrationDir, "etcd"), `{apiVersion: v1, kind: Pod, metadata: {name: etcd},
		spec: {containers: [{name: etcd, image: etcd:1, command: [etcd,
		--name=cp-1, --initial-advertise-peer-urls=https://10.0.0.11:2380, --data-dir=/var/lib/etcd]}]}}`)
	check(t, n.Mkdir(t.Context(), config.DefaultEtcdDir, 0o700))
	n.SetService(config.KubeletUnit, host.ServiceStatus{})
	n.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
		if err := n.change(); err != nil || a == host.StopService {
			return err
		}
		n.boot()
		return nil
	})
	write(nodefiles.KineSettings, "x")
	write(units.Dir+nodefiles.KineUnit, "x")
	n.SetService(nodefiles.KineUnit, host.ServiceStatus{Active: true})
	n.HandleService(nodefiles.KineUnit, func(a host.ServiceAction) error {
		if err := n.change(); err != nil {
			return err
		}
		if a == host.StartService && !nodefiles.Any(t.Context(), n, nodefiles.KineSettings) {
			t.Error("kine was started without its settings")
		}
		return nil
	})
	write(oldData, "0")
	check(t, n.Services().Start(t.Context(), config.KubeletUnit))
	return n
}

// boot makes pods of the manifests.
func (n *node) boot() {
	if pods, err := (staticpods.Node{Runtime: n.runtime, Name: "cp-1"}).Pods(n.t.Context(), apiServer); err != nil || len(pods) == 0 {
		n.failing = !nodefiles.Any(n.t.Context(), n.Memory, staticpod.Path(config.ManifestsDir, "etcd"), nodefiles.KineSettings)
	}
	for _, name := range []string{"etcd", apiServer} {
		if nodefiles.Any(n.t.Context(), n.Memory, staticpod.Path(config.ManifestsDir, name)) {
			n.runtime.SetSandbox(cri.Sandbox{ID: name, Namespace: "kube-system", Pod: name + "-cp-1", Ready: true})
		}
	}
}

// data returns the file of the datastore that the API server would use, "" if it would have none.
func (n *node) data() string {
	n.t.Helper()
	pods, err := (staticpods.Node{Runtime: n.runtime, Name: "cp-1"}).Pods(n.t.Context(), "etcd", apiServer)
	check(n.t, err)
	runs := map[string]bool{}
	for _, p := range pods {
		runs[p.ID] = true
	}
	kine, err := n.Services().Status(n.t.Context(), nodefiles.KineUnit)
	check(n.t, err)
	switch {
	case kine.Active && runs["etcd"]:
		n.t.Error("two datastores run")
	case !runs[apiServer] || n.failing:
	case kine.Active:
		return oldData
	case runs["etcd"]:
		return newData
	}
	return ""
}

func (n *node) task() *Task {
	n.tasks++
	now := time.Now().Add(time.Duration(n.tasks) * time.Hour)
	return &Task{
		Node: staticpods.Node{Host: n, Runtime: n.runtime, Name: "cp-1"}, Limit: time.Second, Now: func() time.Time { return now },
		Open: func(context.Context) (Source, func() error, error) { return n, func() error { return nil }, nil },
		Serves: func(ctx context.Context) error {
			file := n.data()
			if file == "" || file == newData && n.broken {
				return errors.New("not ready")
			}
			_, err := n.ReadFile(ctx, file)
			return err
		},
		ControlPlanes: func(context.Context) ([]string, error) { return []string{"cp-1"}, nil },
		Announce: func(_ context.Context, moves bool) error {
			if moves == n.moves {
				return nil
			}
			if file := n.data(); file != oldData {
				return fmt.Errorf("the API server uses %q", file)
			}
			err := n.change()
			if err == nil {
				n.moves = moves
			}
			return err
		},
	}
}

// Size is that of the old datastore.
func (n *node) Size(context.Context) (int64, error) { return n.size, nil }

// Make copies the old datastore.
func (n *node) Make(ctx context.Context, name, peerURL, dataDir string) (int, error) {
	data, err := n.ReadFile(ctx, oldData)
	if err != nil || name != "cp-1" || peerURL != "https://10.0.0.11:2380" {
		return 0, fmt.Errorf("member %s at %s: %w", name, peerURL, err)
	}
	if pods, err := (staticpods.Node{Runtime: n.runtime, Name: "cp-1"}).Pods(ctx, apiServer); err != nil || len(pods) > 0 {
		n.t.Errorf("the API server runs while its data is copied: %v, %v", pods, err)
	}
	n.copied = n.moves
	return 1, n.WriteFile(ctx, path.Join(dataDir, member, "db"), data, 0o600)
}

func (n *node) migrate(task *Task) error {
	return workflow.Run(n.t.Context(), []workflow.Phase[Task]{ResumePhase(), CheckPhase(), CopyPhase(), FinishPhase()}, task, workflow.Options{})
}

// TestKilled: wherever a run is killed, no acknowledged write is lost, whether the machine boots or
// not, and the same command ends with etcd.
func TestKilled(t *testing.T) {
	for _, boots := range []bool{false, true} {
		t.Run(fmt.Sprintf("boot=%t", boots), func(t *testing.T) {
			for i, killed := 0, true; killed; i++ {
				n := newNode(t)
				n.fuse = i
				err := n.migrate(n.task())
				if killed = err != nil; killed && !errors.Is(err, errKilled) {
					t.Fatalf("change %d: %v", i, err)
				}
				n.fuse = 1000
				if boots {
					n.reboot()
				}
				if n.data() == newData && !n.copied {
					t.Errorf("change %d: a control plane that joins now would use the old datastore", i)
				}
				written := "0"
				if file := n.data(); file != "" { // a client writes to what serves
					written = "1"
					check(t, n.WriteFile(t.Context(), file, []byte(written), 0o600))
				}
				task := n.task()
				if !task.Moved(t.Context()) {
					if err := n.migrate(task); err != nil {
						t.Fatalf("change %d: again: %v", i, err)
					}
				}
				data, err := n.ReadFile(t.Context(), newData)
				if err != nil || string(data) != written || n.data() != newData || !task.Moved(t.Context()) {
					t.Errorf("change %d: etcd has %q, %v, want %q; the API server uses %q", i, data, err, written, n.data())
				}
				info, err := n.Stat(t.Context(), config.DefaultEtcdDir)
				check(t, err)
				if nodefiles.Any(t.Context(), n, nodefiles.MigrationDir, nodefiles.SQLiteDir, units.Dir+nodefiles.KineUnit) ||
					len(info.Names) != 1 {
					t.Errorf("change %d: files are left, in the data directory of etcd %v", i, info.Names)
				}
			}
		})
	}
}

// reboot starts the machine with the files that it has.
func (n *node) reboot() {
	for _, id := range []string{"etcd", apiServer} {
		check(n.t, n.runtime.RemoveSandbox(n.t.Context(), id))
	}
	n.SetService(nodefiles.KineUnit, host.ServiceStatus{Active: nodefiles.Any(n.t.Context(), n, nodefiles.KineSettings)})
	check(n.t, n.Services().Restart(n.t.Context(), config.KubeletUnit))
}

// TestPutBack: if the API server does not get ready with etcd, the old datastore serves.
func TestPutBack(t *testing.T) {
	n := newNode(t)
	n.broken = true
	ctx, cancel := context.WithTimeoutCause(t.Context(), 100*time.Millisecond, errKilled)
	defer cancel()
	if err := workflow.Run(ctx, []workflow.Phase[Task]{CopyPhase(), FinishPhase()}, n.task(), workflow.Options{}); !errors.Is(err, errKilled) {
		t.Errorf("got %v", err)
	}
	if file := n.data(); file != oldData || n.moves {
		t.Errorf("the API server uses %q; control planes cannot join: %t", file, n.moves)
	}
	n.broken = false
	check(t, n.migrate(n.task()))
	if file := n.data(); file != newData {
		t.Errorf("the next run: the API server uses %q", file)
	}
}

// TestInterrupted: once the API server works with etcd, it may have accepted writes, so that the node
// does not go back.
func TestInterrupted(t *testing.T) {
	n := newNode(t)
	errStopped := errors.New("stopped")
	stop := workflow.Phase[Task]{Name: "stop", Apply: func(context.Context, *Task) error { return errStopped }}
	if err := workflow.Run(t.Context(), []workflow.Phase[Task]{CopyPhase(), stop}, n.task(), workflow.Options{}); !errors.Is(err, errStopped) || n.data() != newData {
		t.Errorf("got %v; the API server uses %q", err, n.data())
	}
	check(t, n.migrate(n.task()))
}

// TestSpace: a copy that may not fit is refused before anything is changed.
func TestSpace(t *testing.T) {
	n := newNode(t)
	for _, full := range []string{config.DefaultEtcdDir, "/var"} { // the latter is above database.ScratchDir
		n.Handle("df", func(argv []string) ([]byte, error) {
			free := 428 << 10
			if argv[len(argv)-1] == full {
				free--
			}
			return fmt.Appendf(nil, "Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/sda1 5000000 1 %d 1%% /\n", free), nil
		})
		n.size, n.fuse = 100<<20, 1 // the first change is that of ResumePhase
		var fault *faults.Fault
		if err := n.migrate(n.task()); !errors.As(err, &fault) || fault.Code() != faults.CodePreflight || n.data() != oldData {
			t.Errorf("%s is full: got %v; the API server uses %q", full, err, n.data())
		}
	}
	n.size, n.fuse = 100<<20-1000, 1000
	check(t, n.migrate(n.task()))
}

// TestMounted: the data of SQLite can be on a disk of its own, which cannot be renamed.
func TestMounted(t *testing.T) {
	n := newNode(t)
	n.SetMount(nodefiles.SQLiteDir)
	task := n.task()
	check(t, n.migrate(task))
	if task.Old != oldData || !nodefiles.Any(t.Context(), n, oldData) || n.data() != newData {
		t.Errorf("the old data is in %q; the API server uses %q", task.Old, n.data())
	}
}

// TestOthers: another control plane would go on with the old data.
func TestOthers(t *testing.T) {
	n := newNode(t)
	task := n.task()
	task.ControlPlanes = func(context.Context) ([]string, error) { return []string{"cp-1", "cp-2"}, nil }
	var fault *faults.Fault
	if err := n.migrate(task); !errors.As(err, &fault) || fault.Code() != faults.CodeUnsafe || n.data() != oldData {
		t.Errorf("got %v; the API server uses %q", err, n.data())
	}
}

// TestRecord: the journal keeps everything but the settings of the datastore.
func TestRecord(t *testing.T) {
	before := &nodefiles.Record{Use: nodefiles.UseJoin, Node: "cp-1", Patches: map[string]string{"etcd.yaml": "x"}, Config: map[string]string{
		"clusterConfiguration.clusterName": "a", "clusterConfiguration.etcd.external.caFile": "/ca", "highAvailability.datastore.type": "sqlite",
	}}
	want := nodefiles.Record{Use: nodefiles.UseJoin, Node: "cp-1", Patches: before.Patches, EtcdDataDir: "/var/lib/etcd", Config: map[string]string{
		"clusterConfiguration.clusterName": "a", "clusterConfiguration.etcd.local.dataDir": "/var/lib/etcd",
	}}
	got := Record(before, nodefiles.Record{Use: nodefiles.UseInit, EtcdDataDir: "/var/lib/etcd", Config: map[string]string{
		"clusterConfiguration.clusterName": "b", "clusterConfiguration.etcd.local.dataDir": "/var/lib/etcd",
	}})
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

// TestInitAgain: after an interrupted migration, an init can set up the old datastore again. The next
// migration copies what that has now.
func TestInitAgain(t *testing.T) {
	n := newNode(t)
	for file, data := range map[string]string{kept: "x", path.Join(config.DefaultEtcdDir, made, member, "db"): "before"} {
		check(t, n.WriteFile(t.Context(), file, []byte(data), 0o600))
	}
	check(t, n.migrate(n.task()))
	if data, err := n.ReadFile(t.Context(), newData); err != nil || string(data) != "0" || n.data() != newData {
		t.Errorf("etcd has %q, %v; the API server uses %q", data, err, n.data())
	}
}
