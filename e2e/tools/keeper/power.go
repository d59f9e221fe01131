//go:build linux

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// rebootCode is the exit code of "systemd-nspawn --keep-unit" for a reboot.
const rebootCode = 133

// power runs systemd-nspawn again after each reboot of its node.
//
// On cgroup v2, a group has either processes or controllers for its children. systemd-nspawn moves
// only itself out of the way, so each boot needs a new group with no other process. On cgroup v1,
// group is "".
func power(group string, argv []string) error {
	for {
		command := exec.Command(argv[0], argv[1:]...)
		command.Stdout, command.Stderr = os.Stdout, os.Stderr
		err := runIn(group, command)
		if command.ProcessState.ExitCode() != rebootCode {
			return err
		}
	}
}

func runIn(group string, command *exec.Cmd) error {
	if group == "" {
		return command.Run()
	}
	// The processes of the previous boot need a moment to leave.
	deadline := time.Now().Add(time.Minute)
	for err := removeGroup(group); err != nil; err = removeGroup(group) {
		if time.Now().After(deadline) {
			return fmt.Errorf("remove the control group of the previous boot: %w", err)
		}
		time.Sleep(20 * time.Millisecond)
	}
	err := os.Mkdir(group, 0o755)
	if err != nil {
		return err
	}
	dir, err := os.Open(group)
	if err != nil {
		return err
	}
	defer dir.Close()
	command.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(dir.Fd())}
	return command.Run()
}

func removeGroup(group string) error {
	children, err := os.ReadDir(group)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, child := range children {
		if child.IsDir() {
			err = errors.Join(err, removeGroup(filepath.Join(group, child.Name())))
		}
	}
	return errors.Join(err, os.Remove(group))
}
