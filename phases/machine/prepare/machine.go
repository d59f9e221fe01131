package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

const (
	// header is the first line of each configuration file that this package writes.
	header = "# Written by hactl node prepare.\n"
	// textLimit is how much of a text file is read.
	textLimit = 1 << 20
	sameAgain = "then run the same command again"
)

// text returns the content of a file, "" if it cannot be read.
func (t *Task) text(ctx context.Context, file string) string {
	data, _ := t.Host.ReadHead(ctx, file, textLimit)
	return string(data)
}

func (t *Task) exists(ctx context.Context, paths ...string) bool {
	return nodefiles.Any(ctx, t.Host, paths...)
}

func (t *Task) isRoot(ctx context.Context) bool {
	root, _ := linux.IsRoot(ctx, t.Host)
	return root
}

func (t *Task) readSysctl(ctx context.Context, setting string) (string, error) {
	return linux.ReadSysctl(ctx, t.Host, setting)
}

// mayLowerOOMScore reports whether services have CAP_SYS_RESOURCE.
func (t *Task) mayLowerOOMScore(ctx context.Context) bool {
	const capSysResource = 1 << 24
	bounding, _ := linux.ProcessStatus(ctx, t.Host, "1", "CapBnd")
	set, err := strconv.ParseUint(strings.Join(bounding, ""), 16, 64)
	return err != nil || set&capSysResource != 0
}

func (t *Task) inContainer(ctx context.Context) bool {
	return linux.InContainer(ctx, t.Host)
}

func (t *Task) hasSELinux(ctx context.Context) bool { return t.exists(ctx, "/sys/fs/selinux/enforce") }

// configFile is a file with the content that it should have.
type configFile struct {
	path, text string
	mode       fs.FileMode
}

// outdated returns the files that are missing or have other content.
func (t *Task) outdated(ctx context.Context, files []configFile) []configFile {
	return slices.DeleteFunc(slices.Clone(files), func(f configFile) bool { return t.text(ctx, f.path) == f.text })
}

// write writes the files that are outdated.
func (t *Task) write(ctx context.Context, files ...configFile) error {
	for _, f := range t.outdated(ctx, files) {
		err := t.Host.Mkdir(ctx, path.Dir(f.path), 0o755)
		if err == nil {
			err = t.Host.WriteFile(ctx, f.path, []byte(f.text), f.mode)
		}
		if err != nil {
			return diskFault(path.Dir(f.path), err)
		}
	}
	return nil
}

// diskFault adds a fix to the error of a write below dir. Other errors stay as they are.
func diskFault(dir string, err error) error {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return faults.CodeFailed.Fault("the disk of "+dir+" is full", err, "free some space; see: df -h "+dir, sameAgain)
	case errors.Is(err, syscall.EROFS):
		return faults.CodeFailed.Fault(dir+" is read-only", err,
			"make it writable, or install the binaries in /opt/bin yourself", sameAgain)
	}
	return err
}

// run runs a program that may be outside PATH.
func (t *Task) run(ctx context.Context, program string, args ...string) error {
	if _, err := t.Host.Exec(ctx, append([]string{cmp.Or(t.find(ctx, program), program)}, args...)...); err != nil {
		return fmt.Errorf("%s %s: %w", program, strings.Join(args, " "), err)
	}
	return nil
}
