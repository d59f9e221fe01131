//go:build linux

// Command keeper holds one lab. It is process 1 of the lab's process, mount and network
// namespaces, which contain everything of the lab. So when the keeper exits, the kernel
// kills all nodes, unmounts all mounts and removes all network devices of the lab.
//
//	keeper hold STATE       sets the namespaces up, prints "ready" to standard
//	                        output, then waits. With an owner's pipe as
//	                        standard input, it exits when the owner does.
//	keeper spawn LOG PROCS -- COMMAND…
//	                        inside the namespaces: starts COMMAND as a child
//	                        of the keeper, in the control groups whose
//	                        cgroup.procs files PROCS lists (separated by
//	                        commas), and prints its process id.
//	keeper power GROUP -- COMMAND…
//	                        runs COMMAND, systemd-nspawn, for each boot of a
//	                        node, in the control group GROUP unless that is "".
//	keeper enter PID PROCS -- COMMAND…
//	                        runs COMMAND in the namespaces of PID, a node's
//	                        process 1, and exits with its exit code.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "keeper:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	switch {
	case len(args) == 2 && args[0] == "hold":
		return hold(args[1])
	case len(args) >= 5 && args[0] == "spawn" && args[3] == "--":
		return spawn(args[1], strings.Split(args[2], ","), args[4:])
	case len(args) >= 4 && args[0] == "power" && args[2] == "--":
		return power(args[1], args[3:])
	case len(args) >= 5 && args[0] == "enter" && args[3] == "--":
		code, err := enter(args[1], strings.Split(args[2], ","), args[4:])
		if err == nil {
			os.Exit(code)
		}
		return err
	}
	return errors.New("usage: keeper hold STATE | spawn LOG PROCS -- COMMAND… | power GROUP -- COMMAND… | enter PID PROCS -- COMMAND…")
}

// hold never returns nil: the lab ends when process 1 exits, and it does so only when the
// owner has exited or on a signal.
func hold(state string) error {
	if os.Getpid() != 1 {
		return errors.New("hold: not process 1 of a process namespace")
	}
	if err := setUp(state); err != nil {
		return err
	}
	if _, err := fmt.Println("ready"); err != nil {
		return err
	}
	children := make(chan os.Signal, 8)
	signal.Notify(children, syscall.SIGCHLD)
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGPIPE)
	owner := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, os.Stdin)
		owner <- err
	}()
	// A lab without an owner has /dev/null as standard input.
	if kept() {
		owner = nil
	}
	for {
		select {
		case <-children:
			reap()
		case <-owner:
			return errors.New("the owner has exited")
		}
	}
}

// kept reports whether the lab has no owner: standard input is not a pipe.
func kept() bool {
	info, err := os.Stdin.Stat()
	return err != nil || info.Mode()&os.ModeNamedPipe == 0
}

// setUp makes the inherited mounts private and mounts a separate /proc and /run, so that
// files of systemd-nspawn there do not reach the machine.
func setUp(state string) error {
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the mounts private: %w", err)
	}
	if err := syscall.Mount("proc", "/proc", "proc", syscall.MS_NOSUID|syscall.MS_NODEV|syscall.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	if err := syscall.Mount("tmpfs", "/run", "tmpfs", syscall.MS_NOSUID|syscall.MS_NODEV, "mode=755"); err != nil {
		return fmt.Errorf("mount /run: %w", err)
	}
	// The lab's gateway refuses packets to other networks at once, instead of
	// dropping them.
	for name, value := range map[string]string{"ip_forward": "1", "icmp_ratelimit": "0"} {
		if err := os.WriteFile("/proc/sys/net/ipv4/"+name, []byte(value), 0o644); err != nil {
			return err
		}
	}
	return os.Chdir(state)
}

// reap reaps every child that has exited, including adopted ones.
func reap() {
	for {
		pid, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil)
		if pid <= 0 || (err != nil && !errors.Is(err, syscall.EINTR)) {
			return
		}
	}
}

func spawn(log string, groups, argv []string) error {
	if err := join(groups); err != nil {
		return err
	}
	output, err := os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer output.Close()
	command := exec.Command(argv[0], argv[1:]...)
	command.Stdout, command.Stderr = output, output
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := command.Start(); err != nil {
		return err
	}
	fmt.Println(command.Process.Pid)
	return nil
}

// join moves this process to the control groups.
func join(groups []string) error {
	for _, procs := range groups {
		if err := os.WriteFile(procs, []byte("0"), 0o644); err != nil {
			return fmt.Errorf("join control group: %w", err)
		}
	}
	return nil
}
