package ssh

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/internal/faults"
)

func TestFixFitsTheReasonWhySSHCannotStart(t *testing.T) {
	for _, c := range []struct {
		reason string
		err    error
		want   string
	}{
		{"the process has too many files", os.NewSyscallError("pipe2", syscall.EMFILE), "ulimit -Hn"},
		{"the machine has", os.NewSyscallError("pipe2", syscall.ENFILE), "--limit"},
		{"there is no ssh", exec.ErrNotFound, "install the OpenSSH client"},
	} {
		fault := failure.AsFault(cannotStart(c.err))
		if fault.Code() != faults.CodePreflight || !strings.Contains(strings.Join(fault.Fixes.Texts(), "\n"), c.want) {
			t.Errorf("%s: exit code %d with %q, want %q", c.reason, fault.Code(), fault.Fixes.Texts(), c.want)
		}
	}
}
