package app_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/workflow"
)

func TestExplainOfADisk(t *testing.T) {
	write := func(errno error) error {
		return fmt.Errorf("write: %w", &fs.PathError{Op: "open", Path: "/etc/kubernetes/.admin.conf.new", Err: errno})
	}
	for _, c := range []struct {
		name, reason string
		err          error
		want         string // in the fix; "" wants none
	}{
		{"Full", "a person makes room", write(syscall.ENOSPC), "df -h /etc/kubernetes"},
		{"NoNames", "inodes, too, can be used up", write(syscall.ENOSPC), "df -i /etc/kubernetes"},
		{"Quota", "the same for one user", write(syscall.EDQUOT), "df -h /etc/kubernetes"},
		{"ReadOnly", "a person finds out why, and remounts", write(syscall.EROFS), "findmnt --target /etc/kubernetes"},
		{"Broken", "nothing on that disk will do", write(syscall.EIO), "dmesg"},
		{"Rename", "the other kind of error with paths", &os.LinkError{Op: "rename", Old: "/a/x", New: "/b/x", Err: syscall.EROFS}, "findmnt --target /b;"},
		{"OwnFix", "a fix from where the cause is known comes first", &faults.Fault{What: "x", Why: write(syscall.ENOSPC),
			Fixes: faults.Words("own")}, "own"},
		{"FaultWithoutFix", "the cause of a fault counts, too", &faults.Fault{What: "x", Why: write(syscall.ENOSPC)}, "df -h"},
		{"Missing", "not of the disk", write(fs.ErrNotExist), ""},
		{"NoPlace", "not of a file", errors.Join(syscall.ENOSPC), ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := strings.Join(app.Explain(&faults.PhaseError{Phase: "certs", Err: c.err}).Fix.Texts(), "\n")
			if !strings.Contains(got, c.want) || c.want == "" && got != "" || c.want == "own" && got != "own" {
				t.Errorf("%s: the fix is %q, want %q in it", c.reason, got, c.want)
			}
		})
	}
}

func TestExplain(t *testing.T) {
	invalid := func(list ...config.Problem) error { return &config.InvalidError{Problems: list} }
	pod := config.Problem{Path: "networking.podSubnet", What: `"x" is not a range`, Fix: "write it as 10.244.0.0/16"}
	name := config.Problem{Path: "nodeRegistration.name", What: `"A" is not a name`}
	placed := pod
	placed.Source, placed.Line, placed.Column = "ha.yaml", 7, 3
	timeout := &wait.TimeoutError{What: "kube-apiserver is healthy", Limit: 4 * time.Minute, LimitName: "timeouts.controlPlaneComponentHealthCheck", Last: "connection refused"}
	crash := &faults.Fault{
		What: "kube-apiserver does not stay up",
		Why:  errors.New("kube-apiserver ended 3 times, last with exit code 1; its last lines:\n  bind: address already in use"),
		Fixes: faults.Words("free the port that the log names; who has it: ss -ltnp",
			"then run the same command again: finished phases are kept"),
	}
	_, unknownPhase := workflow.Resolve([]workflow.Phase[int]{{Name: "preflight"}, {Name: "certs"}}, []string{"cert"})
	in := func(phase string, err error) error { return &faults.PhaseError{Phase: phase, Err: err} }
	cases := []struct {
		name, reason string
		err          error
		code         faults.Code
	}{
		{"Plain", "an error that nobody thought of", errors.New("read /etc/hosts: permission denied"), faults.CodeFailed},
		{"InPhase", "and in which phase", in("certs/ca", errors.New("read /etc/hosts: permission denied")), faults.CodeFailed},
		{"Fault", "what, why and how to mend it", in("wait-control-plane", crash), faults.CodeFailed},
		{"WrappedFault", "what stands around a fault does not hide it", in("wait-control-plane", fmt.Errorf("verify the result: %w", crash)), faults.CodeFailed},
		{"Timeout", "the limit and the setting that holds it", in("wait-control-plane", timeout), faults.CodeTimeout},
		{"Timeouts", "two at once", in("wait-control-plane", errors.Join(timeout, &wait.TimeoutError{What: "etcd is healthy", Limit: 4 * time.Minute})), faults.CodeTimeout},
		{"Setting", "one setting", invalid(pod), faults.CodeUsage},
		{"Settings", "several settings, each with its fix", invalid(pod, name), faults.CodeUsage},
		{"Place", "the place in the file", invalid(placed, name), faults.CodeUsage},
		{"File", "a file that cannot be read", &kubeadm.Error{Source: "ha.yaml", Problems: []config.Problem{placed}}, faults.CodeUsage},
		{"UnknownPhase", "the phases there are", unknownPhase, faults.CodeUsage},
		{"Unfinished", "a phase that lied", in("kubelet-start", faults.ErrUnfinished), faults.CodeFailed},
		{"Interrupted", "the user's own wish", in("certs/ca", fmt.Errorf("make a key: %w", app.ErrInterrupted)), faults.CodeInterrupted},
		{"Canceled", "the same, by the context's word", in("certs/ca", context.Canceled), faults.CodeInterrupted},
		{"NoUnit", "a typed error of a port", in("kubelet-start", &host.UnitError{Unit: "kubelet.service"}), faults.CodeFailed},
		{"Sockets", "another", &cri.AmbiguousError{Sockets: []string{"unix:///a.sock", "unix:///b.sock"}}, faults.CodeUsage},
		{"Unsafe", "refused", &faults.Fault{What: "the CA would be overwritten", Exit: faults.CodeUnsafe}, faults.CodeUnsafe},
	}
	var all strings.Builder
	for _, c := range cases {
		x := app.Explain(c.err)
		if x.Code != c.code {
			t.Errorf("%s: exit code %d, want %d", c.reason, x.Code, c.code)
		}
		fmt.Fprintf(&all, "# %s: %s (exit code %d)\n%s\n", c.name, c.reason, x.Code, x)
	}
	goldentest.Check(t, "explain.golden", all.String())
}

func TestFullEtcdIsNotSlow(t *testing.T) {
	late := &wait.TimeoutError{What: "the Secret is written", Limit: time.Minute, LimitName: "timeouts.kubernetesAPICall", Last: "etcdserver: mvcc: database space exceeded"}
	if fix := strings.Join(app.Explain(late).Fix.Texts(), "\n"); !strings.Contains(fix, "hactl etcd alarm disarm") ||
		strings.Contains(fix, late.LimitName) {
		t.Errorf("the advice is:\n%s", fix)
	}
}
