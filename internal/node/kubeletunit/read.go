// Package kubeletunit reads what systemd starts as the kubelet, and writes the unit and the
// drop-in that make a kubelet use the files of init and join. It changes no unit of others.
package kubeletunit

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

const program = "kubelet"

// ProgramDirs returns the directories in which a node's binaries are installed. The PATH of
// sudo and that of systemd each lack some of them.
func ProgramDirs() []string {
	return []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin", "/opt/bin"}
}

// Program returns the path of the kubelet that the unit starts, whether or not it exists. If
// no unit names one, it returns that of an installed kubelet, or "".
func Program(ctx context.Context, files host.Files) string {
	if d, err := kubeletconf.ReadUnit(ctx, files); err == nil {
		if c := d.Command(ctx, files); c.IsKubelet() && path.IsAbs(c[0]) {
			return c[0]
		}
	}
	return nodefiles.Program(ctx, files, program, ProgramDirs())
}

// Version returns the version of the kubelet that the unit starts: "v1.37.1". The error is
// exec.ErrNotFound if there is no kubelet.
func Version(ctx context.Context, h host.Host) (string, error) {
	out, err := h.Probe(ctx, cmp.Or(Program(ctx, h), program), "--version")
	if err != nil {
		return "", err
	}
	version, found := strings.CutPrefix(strings.TrimSpace(string(out)), "Kubernetes ")
	if !found {
		return "", fmt.Errorf("kubelet --version says %.200q", out)
	}
	return version, nil
}

// HasArgument reports whether the unit starts the kubelet with this word.
func HasArgument(ctx context.Context, files host.Files, word string) bool {
	d, err := kubeletconf.ReadUnit(ctx, files)
	return err == nil && slices.Contains(d.Command(ctx, files), word)
}
