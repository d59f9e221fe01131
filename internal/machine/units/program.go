package units

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// programDir is in /opt, like the CNI plugins: /usr can be read-only, and /var can
	// forbid programs by a mount option or by SELinux.
	programDir = "/opt/hactl-services"
	// Program is the copy of hactl that services run. Start installs it with the first unit
	// that names it at the latest, and Remove removes it with the last.
	Program = programDir + "/hactl"
	// running has the content of this process's binary, even if its file was replaced.
	running = "/proc/self/exe"
)

// startedFrom returns the path of this process's binary.
func startedFrom(ctx context.Context, h host.Commands) (string, error) {
	out, err := h.Probe(ctx, "readlink", fmt.Sprintf("/proc/%d/exe", os.Getpid()))
	if err != nil {
		return "", fmt.Errorf("find hactl's own path: %w", err)
	}
	return strings.TrimSuffix(strings.TrimSuffix(string(out), "\n"), " (deleted)"), nil
}

// ProgramIsCurrent reports whether Program is a root-only copy of the running hactl.
func ProgramIsCurrent(ctx context.Context, h host.Host) bool {
	info, err := h.Stat(ctx, Program)
	if err != nil || info.Mode&0o100 == 0 || RootOnly(ctx, h, Program) != nil {
		return false
	}
	own, err := h.Open(ctx, running)
	if err != nil {
		return false
	}
	defer own.Close()
	differs := stream(ctx, h, Program, &comparer{want: own})
	more, _ := own.Read(make([]byte, 1))
	return differs == nil && more == 0
}

// comparer refuses bytes that are not the next ones of want.
type comparer struct {
	want io.Reader
	next []byte
}

func (c *comparer) Write(p []byte) (int, error) {
	c.next = slices.Grow(c.next[:0], len(p))[:len(p)]
	n, err := io.ReadFull(c.want, c.next)
	if err == nil && !bytes.Equal(p, c.next) {
		return 0, errors.New("the content differs")
	}
	return n, err
}

func stream(ctx context.Context, files host.Files, file string, to io.Writer) error {
	f, err := files.Open(ctx, file)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(to, f)
	return err
}

// copyProgram makes Program a copy of the running hactl, atomically.
func copyProgram(ctx context.Context, h host.Host) error {
	err := h.Mkdir(ctx, programDir, 0o755)
	if err == nil {
		if unsafe := RootOnly(ctx, h, programDir); unsafe != nil {
			return faults.CodeUnsafe.Fault("other users could replace "+Program+", which services run as root", unsafe,
				"chown root /opt "+programDir+" && chmod go-w /opt "+programDir, "then run the same command again")
		}
		err = writeProgram(ctx, h)
	}
	if err != nil {
		return faults.CodeFailed.Fault("cannot install "+Program+", which hactl's services run", err,
			"check that /opt is writable, has space and is not mounted with noexec",
			"then, as root: hactl services update")
	}
	return nil
}

func writeProgram(ctx context.Context, h host.Host) error {
	if nodefiles.Any(ctx, h, Program) {
		data, err := h.ReadFile(ctx, running)
		if err != nil {
			return err
		}
		return h.WriteFile(ctx, Program, data, 0o755)
	}
	// The first copy is streamed, because init and join have little memory to spare.
	write := func(w io.Writer) error { return stream(ctx, h, running, w) }
	if err := h.Create(ctx, Program, 0o755, write); err != nil {
		return err
	}
	if _, err := h.Probe(ctx, Program, "--version"); err != nil {
		return errors.Join(err, h.Remove(ctx, Program))
	}
	return nil
}

// ProgramPhase installs Program ahead of the first unit that runs it, while a run waits for something
// else. It leaves a failure to the installation of that unit, which tries again and decides what it means.
func ProgramPhase() workflow.Phase[Machine] {
	return workflow.Phase[Machine]{
		Name: "services", Title: "copy hactl for its services", Hidden: true, Worker: true,
		Writes: []string{Program, Dir + updatePath},
		Skip: func(m *Machine) string {
			if m.Host == nil {
				return "no service is certain to follow"
			}
			return ""
		},
		Apply: func(ctx context.Context, m *Machine) error {
			switch _, dry := m.Host.(*host.Overlay); {
			case nodefiles.Any(ctx, m.Host, Program):
			case dry:
				_ = announceWatch(ctx, m.Host)
			default:
				_ = update(ctx, m.Host)
			}
			return context.Cause(ctx)
		},
	}
}

// announceWatch gives a dry run the units that come with the first copy. Update leaves them out of every overlay,
// because they name the running hactl, and so would differ from the host's in a diff.
func announceWatch(ctx context.Context, h host.Host) error {
	source, err := startedFrom(ctx, h)
	if err != nil || RootOnly(ctx, h, source) != nil {
		return err
	}
	return watch(ctx, h, source)
}

// programUnused reports whether Program is installed although no service needs it.
func programUnused(ctx context.Context, files host.Files) bool {
	needs := func(s knownService) bool { return s.name != updateService && nodefiles.Any(ctx, files, Dir+s.name) }
	return nodefiles.Any(ctx, files, programDir, Dir+updateService) && !slices.ContainsFunc(knownServices(), needs)
}

// removeProgram removes Program and the units that update it.
func removeProgram(ctx context.Context, h host.Host) error {
	for _, unit := range []string{updatePath, updateService} {
		if err := removeUnit(ctx, h, Dir+unit); err != nil {
			return err
		}
	}
	return h.RemoveAll(ctx, programDir)
}

// CleanupPhase removes Program unless a service still needs it.
func CleanupPhase() workflow.Phase[Machine] {
	return workflow.Phase[Machine]{
		Name: "services", Title: "remove the copy of hactl that services ran", Hidden: true,
		Writes: []string{Program + " (removed)"},
		Observe: func(ctx context.Context, m *Machine) (workflow.State, error) {
			return workflow.DoneIf(!programUnused(ctx, m.Host), nil)
		},
		Apply: func(ctx context.Context, m *Machine) error { return removeProgram(ctx, m.Host) },
	}
}
