package linux

import (
	"context"
	"errors"
	"io/fs"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/port/host"
)

const (
	// unreadable is the content of a file that cannot be read.
	unreadable = "unreadable"
	// fails goes before the output of a command that exits with an error.
	fails = "fails:"
)

// machine has the contents of files by their paths, and the outputs of commands by their lines.
type machine map[string]string

func (m machine) ReadFile(_ context.Context, file string) ([]byte, error) {
	text, found := m[file]
	switch {
	case !found:
		return nil, fs.ErrNotExist
	case text == unreadable:
		return nil, fs.ErrPermission
	}
	return []byte(text), nil
}

func (m machine) ReadHead(ctx context.Context, file string, most int) ([]byte, error) {
	data, err := m.ReadFile(ctx, file)
	return data[:min(most, len(data))], err
}

func (m machine) Stat(ctx context.Context, file string) (host.Info, error) {
	_, err := m.ReadFile(ctx, file)
	return host.Info{}, err
}

func (m machine) WriteFile(context.Context, string, []byte, fs.FileMode) error {
	return fs.ErrPermission
}

func (m machine) Probe(_ context.Context, argv ...string) ([]byte, error) {
	out, found := m[strings.Join(argv, " ")]
	if !found {
		return nil, exec.ErrNotFound
	}
	if out, failed := strings.CutPrefix(out, fails); failed {
		return []byte(out), errors.New("exit code 1")
	}
	return []byte(out), nil
}

func TestIsRoot(t *testing.T) {
	for _, c := range []struct {
		reason, status string
		want           bool
		err            error
	}{
		{"only the effective user counts", "Name:\thactl\nUid:\t1000\t0\t1000\t1000\n", true, nil},
		{"root has given up its rights", "Uid:\t0\t1000\t0\t0\n", false, nil},
		{"the line is too short", "Uid:\t0\n", false, nil},
		{"a group is no user", "Gid:\t0\t0\t0\t0\n", false, nil},
		{"nothing is known", unreadable, false, fs.ErrPermission},
	} {
		got, err := IsRoot(t.Context(), machine{"/proc/self/status": c.status})
		if got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: got %t, %v", c.reason, got, err)
		}
	}
}

func TestInContainer(t *testing.T) {
	if !InContainer(t.Context(), machine{"/run/systemd/container": "lxc\n"}) {
		t.Error("a container counts as a machine")
	}
	if InContainer(t.Context(), machine{}) {
		t.Error("a machine counts as a container")
	}
}

func TestSwap(t *testing.T) {
	const file, heading = "/proc/swaps", "Filename\tType\tSize\n"
	for _, c := range []struct {
		reason string
		m      machine
		want   []string
		err    error
	}{
		{"a kernel without swap", machine{}, nil, nil},
		{"the heading is no space", machine{file: heading}, nil, nil},
		{"nor is an empty line", machine{file: heading + "\n"}, nil, nil},
		{"one space", machine{file: heading + "/swap file 1\n"}, []string{"/swap"}, nil},
		{"two spaces", machine{file: heading + "/dev/sda2 partition 1\n/swap file 1\n"}, []string{"/dev/sda2", "/swap"}, nil},
		{"nothing is known", machine{file: unreadable}, nil, fs.ErrPermission},
	} {
		got, err := SwapSpaces(t.Context(), c.m)
		if !slices.Equal(got, c.want) || !errors.Is(err, c.err) {
			t.Errorf("%s: got %q, %v", c.reason, got, err)
		}
		if on := SwapIsOn(t.Context(), c.m); on != (c.want != nil) {
			t.Errorf("%s: swap is on: %t", c.reason, on)
		}
	}
}
