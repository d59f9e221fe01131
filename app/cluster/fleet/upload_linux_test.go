package fleet

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/remote"
)

// localShell runs commands on this machine. It loses the connection once, after breakAfter bytes.
type localShell struct {
	remote.Conn
	sent, breakAfter int64
}

func (c *localShell) Dial(context.Context, string) (remote.Conn, error) { return c, nil }
func (c *localShell) Close()                                            {}

func (c *localShell) Run(ctx context.Context, r remote.Command) (int, error) {
	var input []byte
	if r.Stdin != nil {
		input, _ = io.ReadAll(r.Stdin)
	}
	breaks := c.breakAfter > 0 && int64(len(input)) > c.breakAfter
	if breaks {
		input, c.breakAfter = input[:c.breakAfter], 0
	}
	c.sent += int64(len(input))
	command := exec.CommandContext(ctx, r.Argv[0], r.Argv[1:]...)
	command.Stdin, command.Stdout, command.Stderr = bytes.NewReader(input), r.Stdout, r.Stderr
	_ = command.Run() // the exit code tells
	if breaks {
		return 0, remote.ErrDisconnected
	}
	return command.ProcessState.ExitCode(), nil
}

func TestUploads(t *testing.T) {
	const size = 2 << 20
	content := make([]byte, size) // its second half is zeros
	_, _ = rand.NewChaCha8([32]byte{}).Read(content[:size/2])
	sum := fmt.Sprintf("%x", sha256.Sum256(content))
	const packed, slack = size / 2, 2 * block
	for name, c := range map[string]struct {
		before      map[string][]byte
		plain       bool
		breakAfter  int64
		least, most int64
	}{
		"New":            {least: packed, most: packed + slack},
		"Kept":           {before: map[string][]byte{sum: content}},
		"Truncated":      {before: map[string][]byte{sum: content[:size-1]}, least: packed, most: packed + slack},
		"Altered":        {before: map[string][]byte{sum: append([]byte{^content[0]}, content[1:]...)}, least: packed, most: packed + slack},
		"LostConnection": {breakAfter: packed - 100_000, least: packed, most: packed + slack},
		"EarlierRun":     {plain: true, before: map[string][]byte{sum + ".part": content[:size/2+5]}, least: size / 2, most: size / 2},
		"DamagedPart":    {before: map[string][]byte{sum + ".gz.part": content[:packed/2]}, least: packed, most: 2 * packed},
	} {
		t.Run(name, func(t *testing.T) {
			dir, shell := t.TempDir(), &localShell{breakAfter: c.breakAfter}
			for file, data := range c.before {
				if err := os.WriteFile(filepath.Join(dir, file), data, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			u := upload{cargoOf(content), dir, filepath.Join(dir, sum), 0o755}
			u.Compresses = !c.plain
			if err := hostOf(t, shell).send(t.Context(), u); err != nil {
				t.Fatal(err)
			}
			got, _ := os.ReadFile(u.file)
			left, _ := os.ReadDir(dir)
			if !bytes.Equal(got, content) || len(left) != 1 || shell.sent < c.least || shell.sent > c.most {
				t.Errorf("after %d bytes, want %d to %d: whole: %t; files: %v", shell.sent, c.least, c.most, bytes.Equal(got, content), left)
			}
		})
	}
	t.Run("DirectoryIsALink", func(t *testing.T) {
		elsewhere, dir := t.TempDir(), filepath.Join(t.TempDir(), "uploads")
		if err := os.Symlink(elsewhere, dir); err != nil {
			t.Fatal(err)
		}
		err := hostOf(t, &localShell{}).send(t.Context(), upload{cargoOf(content), dir, filepath.Join(dir, sum), 0o755})
		if written, _ := os.ReadDir(elsewhere); err == nil || len(written) > 0 {
			t.Errorf("got %v, and the link's target has %v", err, written)
		}
	})
	t.Run("FullDisk", func(t *testing.T) {
		dir := t.TempDir()
		if err := os.Symlink("/dev/full", filepath.Join(dir, sum+".part")); err != nil {
			t.Fatal(err)
		}
		fault := failure.AsFault(hostOf(t, &localShell{}).send(t.Context(), upload{cargoOf(content), dir, filepath.Join(dir, sum), 0o755}))
		if !strings.Contains(fault.Error(), "No space left") || !strings.Contains(fault.Fixes.Texts()[0], "has room") {
			t.Errorf("got %v, with %q", fault, fault.Fixes.Texts())
		}
	})
}

func cargoOf(content []byte) Cargo {
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil }
	return Cargo{Name: "a file", SHA256: fmt.Sprintf("%x", sha256.Sum256(content)), Size: int64(len(content)), Write: writerOf(open)}
}

func hostOf(t *testing.T, d remote.Dialer) *Host {
	f := &Fleet{options: Options{Dialer: d, Notify: func(Event) {}}}
	t.Cleanup(f.Close)
	return &Host{fleet: f, sessions: make(chan struct{}, mostSessions)}
}
