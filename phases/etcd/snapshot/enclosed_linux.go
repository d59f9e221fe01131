package snapshot

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// enclosed is a program in a network namespace of its own, whose loopback address only dial reaches.
type enclosed struct {
	// running ends with the program, and its cause says why.
	running context.Context
	// stop kills the program and waits for its end.
	stop func()
	// inside runs functions on the thread that is in the namespace.
	inside chan func()
}

// startEnclosed runs a program in dir, without an environment, until ctx ends or hactl does. The first of args
// is its name, which a path below /proc does not tell a binary that has several programs.
func startEnclosed(ctx context.Context, dir, program string, args []string) (*enclosed, error) {
	running, end := context.WithCancelCause(ctx)
	cmd := exec.CommandContext(running, program)
	cmd.Args = args
	cmd.Env = []string{}
	cmd.Dir = dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	ended := make(chan struct{})
	e := &enclosed{running: running, inside: make(chan func())}
	e.stop = func() {
		end(nil)
		<-ended
	}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // for good: the thread ends with this goroutine, and so never runs other code
		err := startInNewNetwork(cmd)
		started <- err
		for err == nil {
			select {
			case call := <-e.inside:
				call()
			case <-ended:
				return
			}
		}
	}()
	if err := <-started; err != nil {
		end(err)
		return nil, err
	}
	go func() {
		defer close(ended)
		end(errors.Join(errors.New("the isolated program has ended"), cmd.Wait()))
	}()
	return e, nil
}

// startInNewNetwork moves the calling thread into a new network namespace, and starts a command there.
func startInNewNetwork(cmd *exec.Cmd) error {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("create a network namespace: %w", err)
	}
	if err := enableLoopback(); err != nil {
		return fmt.Errorf("enable the loopback interface: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	// If memory runs out, the kernel kills this program before any of the cluster's. It also works without that.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("1000"), 0)
	return nil
}

func enableLoopback() error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	request, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_UP)
	return unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request)
}

// dial connects to an IP address in the program's namespace.
func (e *enclosed) dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	done := make(chan struct{})
	connect := func() {
		defer close(done)
		conn, err = new(net.Dialer).DialContext(ctx, network, address) // for one address, it starts no other goroutine
	}
	select {
	case e.inside <- connect:
		<-done
		return conn, err
	case <-e.running.Done():
		return nil, context.Cause(e.running)
	}
}
