package prepare

import (
	"context"
	"errors"
	"path"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// slowInstaller is a machine whose package manager ends only when nothing else goes on.
type slowInstaller struct {
	*machine
	failure   error
	sawStaged bool
}

func newSlowInstaller(t *testing.T) *slowInstaller {
	s := &slowInstaller{machine: newMachine(t, apt)}
	s.task.Host = s
	s.task.DownloadsEarly = true
	return s
}

func (s *slowInstaller) Exec(ctx context.Context, argv ...string) ([]byte, error) {
	if !slices.Contains(argv, "install") {
		return s.machine.Exec(ctx, argv...)
	}
	synctest.Wait()
	s.sawStaged = s.sawStaged || s.task.exists(ctx, path.Join(binDir, stagingName, "kubelet", "kubelet"))
	if s.failure != nil {
		return nil, s.failure
	}
	return s.machine.Exec(ctx, argv...)
}

func TestDownloadsDuringTheInstallationOfPackages(t *testing.T) {
	const certificates = "/etc/ssl/certs/ca-certificates.crt"
	for name, c := range map[string]struct {
		reason   string
		change   func(*slowInstaller)
		overlaps bool
		failsIn  string
	}{
		"Bare":  {"neither needs the other", func(*slowInstaller) {}, true, ""},
		"Alone": {"nothing would install them", func(s *slowInstaller) { s.task.DownloadsEarly = false }, false, ""},
		"NoCA": {"no server could be trusted yet", func(s *slowInstaller) {
			s.failure = errors.Join(s.Memory.Remove(s.t.Context(), certificates), errors.New("no such package"))
		}, false, "packages"},
		"PackageFails": {"the downloads are given up", func(s *slowInstaller) {
			s.failure = errors.New("no such package")
		}, true, "packages"},
		"WrongSum": {"the error belongs to the binaries", func(s *slowInstaller) {
			s.put("/mirror/"+s.task.releases()[0].file, "changed")
		}, false, "binaries"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSlowInstaller(t)
				c.change(s)
				failedIn := ""
				if failed, is := errors.AsType[*faults.PhaseError](s.prepare()); is {
					failedIn = failed.Phase
				}
				if failedIn != c.failsIn || s.sawStaged != c.overlaps {
					t.Errorf("%s: it fails in %q, and has staged early: %t", c.reason, failedIn, s.sawStaged)
				}
				if left := s.task.stagingDirs(t.Context()); len(left) > 0 {
					t.Errorf("%s: %q are left", c.reason, left)
				}
				if has := s.task.exists(t.Context(), path.Join(binDir, "kubelet")); has != (c.failsIn == "") {
					t.Errorf("%s: the kubelet is installed: %t", c.reason, has)
				}
			})
		})
	}
}

func TestALaterRunTrustsNothingThatIsStaged(t *testing.T) {
	m := newMachine(t, apt)
	m.task.DownloadsEarly = true
	killed := m.task
	if err := workflow.Run(t.Context(), []workflow.Phase[Task]{packagesPhase()}, &killed, workflow.Options{}); err != nil {
		t.Fatal(err)
	}
	m.put(path.Join(binDir, stagingName, "kubelet", "kubelet"), "changed")
	m.mustPrepare()
	if got := m.text(path.Join(binDir, "kubelet")); got != "Kubernetes v1.37.1" {
		t.Errorf("the kubelet is %q", got)
	}
}
