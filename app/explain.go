package app

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/capacity"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
)

// ErrInterrupted is the cause of a context that ends because the user
// interrupted the command.
var ErrInterrupted = errors.New("interrupted")

// Explanation is what a user needs to know about an error.
type Explanation struct {
	What  string
	Phase string
	Why   string
	Fix   faults.Fixes
	Code  faults.Code
	// Reason is a fixed word for errors after which a program can try again later.
	Reason string

	list bool // What is a list of problems, one per line
}

// Explain splits an error into what is wrong, in which phase, why, how to fix
// it, and the exit code that it asks for.
func Explain(err error) Explanation {
	x := Explanation{Code: faults.CodeFailed, Reason: reasonOf(err)}
	var inPhase *faults.PhaseError
	if errors.As(err, &inPhase) {
		x.Phase, err = inPhase.Phase, inPhase.Err
	}
	x.What = err.Error()
	var fault *faults.Fault
	if errors.As(err, &fault) {
		x.What = fault.What
		if fault.Why != nil {
			x.Why = fault.Why.Error()
		}
	}
	x.Fix = faults.FixesOf(err)
	if len(x.Fix) == 0 {
		x.Fix = faults.Words(diskFix(err)...)
	}
	// An API server passes on only the text of etcd's error, and callers take it for a passing one.
	if strings.Contains(err.Error(), "database space exceeded") && !errors.Is(err, etcd.ErrNoSpace) {
		x.Fix = faults.FixesOf(capacity.Full())
	}
	var coder interface{ Code() faults.Code }
	var invalid *config.InvalidError
	var unreadable *kubeadm.Error
	switch {
	case errors.Is(err, ErrInterrupted) || errors.Is(err, context.Canceled):
		x.What, x.Why, x.Code = "interrupted", "", faults.CodeInterrupted
		x.Fix = faults.Words("run the same command again: finished phases are kept")
	case errors.As(err, &coder):
		x.Code = coder.Code()
	case errors.As(err, &invalid):
		x.Code, x.list = faults.CodeUsage, true
		x.What, x.Fix = problems(invalid.Problems)
	case errors.As(err, &unreadable):
		x.Code, x.list = faults.CodeUsage, true
		x.What, x.Fix = problems(unreadable.Problems)
		if unreadable.More {
			x.What = "more than " + x.What + "\nand more"
		}
	}
	return x
}

func reasonOf(err error) string {
	var given *nodeinfo.ReasonError
	var locked *host.LockedError
	switch {
	case errors.As(err, &given):
		return given.Reason
	case errors.As(err, &locked):
		return nodeinfo.ReasonBusy
	}
	return ""
}

// problems shows one problem by itself, several as a list.
func problems(list []config.Problem) (what string, fix faults.Fixes) {
	if len(list) == 1 {
		if list[0].Fix != "" {
			fix = faults.Words(list[0].Fix)
		}
		return where(list[0]) + list[0].What, fix
	}
	what = fmt.Sprintf("%d settings are not valid", len(list))
	for _, p := range list {
		// The place is named once: what to do follows what is wrong.
		what += "\n" + where(p) + p.What
		if p.Fix != "" {
			what += "; " + p.Fix
		}
	}
	return what, nil
}

// where is "ha.yaml:3:5: networking.podSubnet: ", or what is known about it.
func where(p config.Problem) string {
	s := ""
	for _, part := range []string{p.Place(), p.Path} {
		if part != "" {
			s += part + ": "
		}
	}
	return s
}

// String is the explanation for people.
func (x Explanation) String() string {
	var b strings.Builder
	by := "         " // a line from a server must not look like one of the fields
	if x.list {
		by = "  "
	}
	b.WriteString("error: " + indent(x.What, by) + "\n")
	field := func(name, text string) {
		if text != "" {
			b.WriteString("  " + name + strings.Repeat(" ", 7-len(name)) + indent(text, "         ") + "\n")
		}
	}
	field("phase", x.Phase)
	field("why", x.Why)
	field("fix", strings.Join(x.Fix.Texts(), "\n"))
	return b.String()
}

// indent moves all lines but the first to the right.
func indent(text, by string) string {
	return strings.ReplaceAll(strings.TrimRight(text, "\n"), "\n", "\n"+by)
}

// diskFix is how to fix an error of the disk, whatever phase it stopped. It
// is nil for all other errors.
func diskFix(err error) []string {
	dir := diskPlace(err)
	if dir == "" {
		return nil
	}
	const rerun = "then run the same command again: it continues"
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		// The file system may also have no room for one more name.
		return []string{"make room; what is left: df -h " + dir + "; df -i " + dir, rerun}
	case errors.Is(err, syscall.EROFS):
		return []string{
			"find out why nothing can be written, often a broken disk: findmnt --target " + dir + "; dmesg | tail",
			"make it writable: mount -o remount,rw and the TARGET that findmnt shows", rerun,
		}
	case errors.Is(err, syscall.EIO):
		return []string{"the disk is broken: dmesg | tail", "on a disk that works, run the same command again"}
	}
	return nil
}

// diskPlace is the directory in which an operation failed, or "".
func diskPlace(err error) string {
	var one *fs.PathError
	var two *os.LinkError
	switch {
	case errors.As(err, &one):
		return path.Dir(one.Path)
	case errors.As(err, &two):
		return path.Dir(two.New)
	}
	return ""
}
