//go:build linux

package nodes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// searchPath is the PATH on a node.
const searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// nodeEnv is the complete environment of a command on a node. Nothing is inherited
// from this machine.
var nodeEnv = []string{"PATH=" + searchPath, "HOME=/root", "USER=root", "LANG=C.UTF-8", "TERM=" + terminal()}

func terminal() string {
	if name := os.Getenv("TERM"); name != "" {
		return name
	}
	return "dumb"
}

// Result is the output and the exit code of a command on a node.
type Result struct {
	Stdout, Stderr []byte
	Code           int // as in a shell: 127 not found, 128+N ended by signal N
}

// ExitError means that a command on a node ran and failed.
type ExitError struct {
	Node   string
	Argv   []string
	Result Result
}

// Error returns the failed command and the end of its output.
func (e *ExitError) Error() string {
	text := strings.TrimSpace(string(e.Result.Stderr))
	if text == "" {
		text = strings.TrimSpace(string(e.Result.Stdout))
	}
	lines := strings.Split(text, "\n")
	return fmt.Sprintf("%s: %s: exit code %d: %s", e.Node, strings.Join(e.Argv, " "), e.Result.Code,
		strings.Join(lines[max(0, len(lines)-10):], "\n"))
}

// Run runs a command on the node and waits for it. If the exit code is not 0, the
// error is an *ExitError, and the result is set, too. The command is not run by a
// shell.
func (n *Node) Run(ctx context.Context, argv ...string) (Result, error) {
	command, err := n.Command(ctx, argv...)
	if err != nil {
		return Result{Code: -1}, err
	}
	return n.finish(command, argv)
}

func (n *Node) finish(command *exec.Cmd, argv []string) (Result, error) {
	if n.lab.groups.frozen(n.lab.name, n.name) {
		return Result{Code: -1}, fmt.Errorf("%s: the node is paused", n.name)
	}
	var stdout, stderr bytes.Buffer
	command.Stdout, command.Stderr = &stdout, &stderr
	// When ctx is done, the command and its children are killed, unless they have
	// become daemons. Those must not block the caller by holding its pipes.
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
	command.WaitDelay = 5 * time.Second
	err := command.Run()
	result := Result{Stdout: stdout.Bytes(), Stderr: stderr.Bytes(), Code: command.ProcessState.ExitCode()}
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = &ExitError{Node: n.name, Argv: argv, Result: result}
	}
	return result, err
}

// Command returns a command for the node that is not started, for a caller that needs
// its input, its output while it runs, or a terminal. It returns errOff if the node is
// off. The command ends with the node.
func (n *Node) Command(ctx context.Context, argv ...string) (*exec.Cmd, error) {
	r, err := n.load()
	if err != nil {
		return nil, err
	}
	procs, err := n.visitors()
	if err != nil {
		return nil, err
	}
	argv = append([]string{"enter", fmt.Sprint(r.Init.PID), strings.Join(procs, ","), "--"}, argv...)
	command := exec.CommandContext(ctx, n.lab.record.Artifacts.Keeper, argv...)
	command.Env = append(n.lab.MirrorEnv(), nodeEnv...)
	// The command must also end if the keeper is killed.
	command.Cancel = func() error { return command.Process.Signal(syscall.SIGHUP) }
	return command, nil
}

// visitors creates the control groups for commands from outside, and returns the files
// through which a process joins them. They are below the group that the node sees as
// its root: "payload" if systemd-nspawn created one.
func (n *Node) visitors() ([]string, error) {
	if n.lab.groups.unified {
		// The node's systemd decides which controllers its groups get.
		group := filepath.Join(n.machineGroup(), "payload", "lab.exec")
		err := os.Mkdir(group, 0o755)
		if err != nil && !errors.Is(err, os.ErrExist) {
			return nil, fmt.Errorf("control group of commands: %w", err)
		}
		return []string{filepath.Join(group, "cgroup.procs")}, nil
	}
	var procs []string
	for _, dir := range n.lab.groups.dirs(n.lab.name, n.name) {
		if payload := filepath.Join(dir, "payload"); exists(payload) {
			dir = payload
		}
		group := filepath.Join(dir, "lab.exec")
		if err := makeGroup(dir, group); err != nil {
			return nil, fmt.Errorf("control group %s: %w", group, err)
		}
		procs = append(procs, filepath.Join(group, "cgroup.procs"))
	}
	return procs, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// quietly runs a command on this machine. The error contains its output.
func quietly(command *exec.Cmd) error {
	out, err := command.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(command.Args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// WriteFile writes a file on the node atomically, and creates missing directories.
func (n *Node) WriteFile(ctx context.Context, name string, data []byte, mode os.FileMode) error {
	return n.write(ctx, name, bytes.NewReader(data), mode)
}

// CopyTo copies a file of this machine to the node.
func (n *Node) CopyTo(ctx context.Context, local, remote string, mode os.FileMode) error {
	file, err := os.Open(local)
	if err != nil {
		return err
	}
	defer file.Close()
	return n.write(ctx, remote, file, mode)
}

func (n *Node) write(ctx context.Context, name string, data interface{ Read([]byte) (int, error) }, mode os.FileMode) error {
	const script = `set -e; mkdir -p "$(dirname "$1")"; next=$(mktemp "$1.XXXXXX"); cat >"$next"; chmod "$2" "$next"; mv "$next" "$1"`
	argv := []string{"sh", "-c", script, "sh", path.Clean(name), fmt.Sprintf("%o", mode.Perm())}
	command, err := n.Command(ctx, argv...)
	if err != nil {
		return err
	}
	command.Stdin = data
	_, err = n.finish(command, []string{"write", name})
	return err
}

// ReadFile returns the content of a file on the node.
func (n *Node) ReadFile(ctx context.Context, name string) ([]byte, error) {
	result, err := n.Run(ctx, "cat", "--", path.Clean(name))
	return result.Stdout, err
}

// Install copies a program of this machine to every node.
func (l *Lab) Install(ctx context.Context, local, remote string, mode os.FileMode) error {
	return each(l.Nodes(), func(n *Node) error { return n.CopyTo(ctx, local, remote, mode) })
}
