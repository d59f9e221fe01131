package etcd

import (
	"context"
	"strconv"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/cri"
)

// TestEtcdProgram: a restore is rehearsed with the etcd that runs here, else with the one
// that is installed.
func TestEtcdProgram(t *testing.T) {
	w := apptest.NewWorld(t)
	p := w.Ports()
	p.Programs = []string{"/usr/bin"}
	// A process is not chosen by its name and port.
	w.File("/proc/7/exe", "", 0o755)
	w.Host.Handle("ss", func([]string) ([]byte, error) {
		return []byte(`LISTEN 0 4096 127.0.0.5:2379 0.0.0.0:* users:(("etcd",pid=7,fd=3))` + "\n"), nil
	})
	verify := func() error {
		_, err := SnapshotVerify(t.Context(), &app.App{Ports: p}, SnapshotVerifyInput{File: "/missing"}, apptest.Silent)
		return err
	}
	if x := app.Explain(verify()); x.Code != faults.CodeUsage || x.What != "this machine has no etcd to restore the snapshot with" {
		t.Errorf("without etcd: %+v", x)
	}
	w.File("/usr/bin/etcd", "", 0o755)
	if x := app.Explain(verify()); x.Code != faults.CodeUsage || x.What != "/missing does not exist" {
		t.Errorf("without the file: %+v", x)
	}
	expect := func(when, want string) {
		t.Helper()
		if got := etcdProgram(t.Context(), app.NewMachine(p, false)); got != want {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
	w.File("/usr/bin/etcd", "", 0o777)
	expect("with a file that all can write", "")

	w.Host.Handle("systemctl", func([]string) ([]byte, error) { return []byte("9\n"), nil })
	w.File("/proc/9/exe", "", 0o755)
	w.File("/proc/9/comm", "etcd\n", 0o644)
	expect("with a unit", "/proc/9/exe")

	p.DialRuntime = func(string) (cri.Runtime, func()) { return numbered{w.Runtime}, func() {} }
	w.File("/proc/42/exe", "", 0o755)
	w.Runtime.SetContainer(cri.Container{ID: "7", Namespace: "default", Pod: "etcd-cp-1", Name: "etcd", State: cri.Running})
	w.Runtime.SetContainer(cri.Container{ID: "42", Namespace: "kube-system", Pod: "etcd-cp-1", Name: "etcd", State: cri.Running})
	expect("with a static pod", "/proc/42/exe")
}

// numbered is a runtime whose containers have their process as their ID.
type numbered struct{ cri.Runtime }

func (numbered) PID(_ context.Context, id string) (int, error) { return strconv.Atoi(id) }
