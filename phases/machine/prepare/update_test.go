package prepare

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

const runcFile = binDir + "/runc"

// podHost starts no pod with a runc that is faulty.
type podHost struct{ *machine }

func (h podHost) Exec(ctx context.Context, argv ...string) ([]byte, error) {
	if slices.Contains(argv, "runp") && strings.Contains(h.text(runcFile), "faulty") {
		return nil, errors.New("runc create failed")
	}
	return h.machine.Exec(ctx, argv...)
}

func (h podHost) ReplaceFiles(ctx context.Context, files ...host.Content) error {
	return h.change(func() error { return h.Memory.ReplaceFiles(ctx, files...) })
}

type noSandboxes struct{ unitRuntime }

func (noSandboxes) Sandboxes(context.Context) ([]cri.Sandbox, error) { return nil, nil }

func updatableMachine(t *testing.T) *machine {
	m := newMachine(t, apt)
	m.mustPrepare()
	m.task.Host, m.task.Runtime = podHost{m}, noSandboxes{unitRuntime{on: m}}
	for version, content := range map[string]string{"v1.5.3": "runc 1.5.3", "v1.5.7": "faulty 1.5.7", "v1.5.5": "runc 1.5.0"} {
		m.publish(runc(version, m.task.Arch), content)
	}
	return m
}

// update rolls back without a version.
func (m *machine) update(version string) error {
	m.task.Versions = nodeinfo.Versions{nodeinfo.Runc: version}
	return workflow.Run(m.t.Context(), UpdatePhases(), &Update{Task: &m.task, Rollback: version == ""}, workflow.Options{})
}

func (m *machine) hasRunc(want string) {
	m.t.Helper()
	if got := m.text(runcFile); got != want || m.task.exists(m.t.Context(), nodeinfo.UpdateFile) {
		m.t.Fatalf("runc is %q, want %q; the update's record: %q", got, want, m.text(nodeinfo.UpdateFile))
	}
}

func TestUpdateKeepsWhatWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := updatableMachine(t)
		before := m.text(runcFile)
		for version, want := range map[string]string{"v1.5.7": "runc create failed", "v1.5.5": "reports the version", "v1.5.6": "v1.5.6"} {
			if err := m.update(version); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", version, err, want)
			}
			m.hasRunc(before)
		}
		m.put(containerdUnitFile, "# of the user's")
		if err := m.update("v1.5.3"); err == nil {
			t.Error("software of the user's is replaced")
		}
		m.hasRunc(before)
	})
}

func TestUpdateInterruptedAtEachChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for point, reached := 1, true; reached; point++ {
			m := updatableMachine(t)
			before := m.text(runcFile)
			m.failFrom, m.failure = m.changes+point, errors.New("killed")
			reached = m.update("v1.5.3") != nil
			if m.failFrom = 0; m.text(runcFile) == "" {
				t.Fatalf("runc is missing after change %d", point)
			}
			if err := m.update("v1.5.3"); err != nil {
				t.Fatalf("after change %d: %v", point, err)
			}
			m.hasRunc("runc 1.5.3")
			if err := m.update(""); err != nil {
				t.Fatalf("rollback after change %d: %v", point, err)
			}
			m.hasRunc(before)
		}
	})
}

func TestContainerdSkipsNoVersion(t *testing.T) {
	for _, c := range [][3]string{
		{"v2.3.1", "v2.4.2", ""}, {"v2.0.11", "v2.3.0", ""}, {"v2.4.2", "v2.1.0", ""}, {"", "v2.4.2", ""},
		{"v2.1.0", "v2.4.2", "v2.2"}, {"v2.0.11", "v2.4.2", "v2.3"}, {"v2.0.11", "v2.2.0", "v2.1"},
	} {
		if got := skippedContainerd(c[0], c[1]); got != c[2] {
			t.Errorf("from %s to %s: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}
