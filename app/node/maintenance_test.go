package node

import (
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

const bootFile = "/proc/sys/kernel/random/boot_id"

// rebootable is cp-1 of three control planes, in its first boot.
type rebootable struct {
	*apptest.Trio
	app     *app.App
	reboots int
	pods    string
}

func withRebootable(t *testing.T, f func(*testing.T, *rebootable)) {
	apptest.ThreeNodes(t, func(t *testing.T, c *apptest.Trio) {
		w := &rebootable{Trio: c, app: &app.App{Ports: c.Ports()}}
		w.app.Host = c.Host
		w.File(bootFile, "first\n", 0o444)
		ready := w.node()
		ready.Status.NodeInfo.BootID = "first"
		time.Sleep(5 * time.Second) // the kubelet that init has restarted registers an empty Node
		must(t, w.API.Set(ready))
		w.Host.Handle("systemd-run", func([]string) ([]byte, error) { w.reboots++; return nil, nil })
		w.API.HandleRaw("/api/v1/pods", func() ([]byte, error) {
			return []byte(`{"items":[` + w.pods + `]}`), nil
		})
		f(t, w)
	})
}

func (w *rebootable) node() *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
	must(w.T, w.API.Get(w.T.Context(), n))
	return n
}

func (w *rebootable) edit(change func(*corev1.Node)) {
	n := w.node()
	change(n)
	must(w.T, w.API.Set(n))
}

func (w *rebootable) reboot(command string) error {
	_, err := Reboot(w.T.Context(), w.app, RebootInput{BootID: "first", Command: command, DrainLimit: time.Minute}, apptest.Silent)
	return err
}

func (w *rebootable) resume() error {
	_, err := Resume(w.T.Context(), w.app, 10*time.Second, apptest.Silent)
	return err
}

type serviceState struct {
	Reboots                    int
	Cordoned, Stopped, Pending bool
}

func (w *rebootable) expect(want serviceState) {
	w.T.Helper()
	kubelet, err := w.Host.Services().Status(w.T.Context(), config.KubeletUnit)
	must(w.T, err)
	got := serviceState{w.reboots, w.node().Spec.Unschedulable, !kubelet.Active, facts(w.T, w.app.Ports).ResumePending}
	if diff := cmp.Diff(want, got); diff != "" {
		w.T.Errorf("-want +got\n%s", diff)
	}
}

func refused(t *testing.T, err error, code faults.Code, reason string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error, want code %d", code)
	}
	if x := app.Explain(err); x.Code != code || x.Reason != reason {
		t.Fatalf("code %d and reason %q, want %d and %q: %s", x.Code, x.Reason, code, reason, x)
	}
}

func TestRebootOnceAndResume(t *testing.T) {
	for _, byPerson := range []bool{false, true} {
		withRebootable(t, func(t *testing.T, w *rebootable) {
			w.edit(func(n *corev1.Node) { n.Spec.Unschedulable = byPerson })
			must(t, w.reboot(""))
			must(t, w.reboot("")) // as after a lost connection
			refused(t, w.resume(), faults.CodeUnsafe, nodeinfo.ReasonRebooting)
			w.expect(serviceState{Reboots: 1, Cordoned: true, Stopped: true, Pending: true})

			w.File(bootFile, "second\n", 0o444)
			must(t, w.reboot(""))
			refused(t, w.resume(), faults.CodeTimeout, "") // Ready is still that of the first boot
			w.edit(func(n *corev1.Node) { n.Status.NodeInfo.BootID = "second" })
			must(t, w.resume())
			w.expect(serviceState{Reboots: 1, Cordoned: byPerson})
		})
	}
}

func TestResumeGivesWayWhileItWaits(t *testing.T) {
	withRebootable(t, func(t *testing.T, w *rebootable) {
		must(t, w.reboot(""))
		w.File(bootFile, "second\n", 0o444)
		resumed := make(chan error)
		go func() { resumed <- w.resume() }()
		time.Sleep(2 * time.Second)
		repair, err := w.app.Begin(t.Context(), false, "hactl node repair")
		must(t, err)
		w.edit(func(n *corev1.Node) { n.Status.NodeInfo.BootID = "second" })
		time.Sleep(7 * time.Second)
		w.expect(serviceState{Reboots: 1, Cordoned: true, Pending: true})
		repair.Close()
		must(t, <-resumed)
		w.expect(serviceState{Reboots: 1})
	})
}

func TestRebootFails(t *testing.T) {
	fail := func([]string) ([]byte, error) { return nil, errors.New("exit status 1") }
	drained := serviceState{Cordoned: true, Pending: true}
	for name, c := range map[string]struct {
		prepare func(*rebootable)
		code    faults.Code
		want    serviceState
	}{
		"Quorum":  {prepare: func(w *rebootable) { w.Burn(2) }, code: faults.CodeUnsafe},
		"LonePod": {prepare: func(w *rebootable) { w.pods = `{"metadata":{"name":"lone"}}` }, code: faults.CodeUnsafe},
		"Command": {func(w *rebootable) { w.Host.Handle("sh", fail) }, faults.CodeFailed, drained},
		"Systemd": {func(w *rebootable) { w.Host.Handle("systemd-run", fail) }, faults.CodeFailed, drained},
		"QuorumMeanwhile": {func(w *rebootable) {
			w.Host.Handle("sh", func([]string) ([]byte, error) { w.Burn(3); return nil, nil })
		}, faults.CodeUnsafe, drained},
	} {
		t.Run(name, func(t *testing.T) {
			withRebootable(t, func(t *testing.T, w *rebootable) {
				w.Host.Handle("sh", func([]string) ([]byte, error) { return nil, nil })
				c.prepare(w)
				refused(t, w.reboot("update"), c.code, "")
				w.expect(c.want)
				must(t, w.resume())
				w.expect(serviceState{})
			})
		})
	}
}

func TestStopIgnoresQuorumButNotLock(t *testing.T) {
	withRebootable(t, func(t *testing.T, w *rebootable) {
		w.Burn(2)
		release, err := w.Lock(t.Context(), "process 1: hactl join")
		must(t, err)
		_, err = Stop(t.Context(), w.app, StopInput{}, apptest.Silent)
		refused(t, err, faults.CodeUnsafe, nodeinfo.ReasonBusy)
		must(t, release())
		_, err = Stop(t.Context(), w.app, StopInput{}, apptest.Silent)
		must(t, err)
		w.expect(serviceState{Stopped: true, Pending: true})
		must(t, w.resume())
		w.expect(serviceState{})
	})
}

func TestStopRecordsWhoMadeIt(t *testing.T) {
	withRebootable(t, func(t *testing.T, w *rebootable) {
		for i, c := range []struct{ forRecovery, want bool }{
			{forRecovery: false, want: false},
			{forRecovery: true, want: true},
			{forRecovery: false, want: true}, // the recovery's stop has not ended
		} {
			_, err := Stop(t.Context(), w.app, StopInput{ForRecovery: c.forRecovery}, apptest.Silent)
			must(t, err)
			if got := facts(t, w.app.Ports).StoppedByRecovery; got != c.want {
				t.Errorf("after stop %d, stopped by a recovery: %t", i+1, got)
			}
		}
		must(t, w.resume())
		if facts(t, w.app.Ports).StoppedByRecovery {
			t.Error("the resume has left the mark")
		}
		// Earlier releases have not recorded the cause, and their recoveries must still show.
		must(t, w.app.Ports.Host.WriteFile(t.Context(), state.MaintenanceFile, []byte(`{"bootID":"1","stopped":true}`), 0o600))
		if !facts(t, w.app.Ports).StoppedByRecovery {
			t.Error("a note without a cause does not count")
		}
	})
}

func TestHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, file := &app.App{Ports: apptest.NewWorld(t).Ports()}, filepath.Join(t.TempDir(), "lock")
		hold := func(holder string, in io.Reader) error {
			_, err := Hold(t.Context(), a, HoldInput{Holder: holder, Heartbeats: in, file: file}, apptest.Silent)
			return err
		}
		in, heart := io.Pipe()
		defer heart.Close()
		first := make(chan error, 1)
		go func() { first <- hold("ada", in) }()
		for range 3 {
			_, _ = heart.Write([]byte("\n"))
			time.Sleep(nodeinfo.HeartbeatLimit - time.Second)
		}
		err := hold("bob", strings.NewReader(""))
		refused(t, err, faults.CodeUnsafe, nodeinfo.ReasonHeld)
		if !strings.Contains(err.Error(), "ada") {
			t.Errorf("the holder is not named: %v", err)
		}
		time.Sleep(2 * time.Second)
		must(t, hold("bob", strings.NewReader("")))
		refused(t, <-first, faults.CodeTimeout, "")
	})
}
