// Package linux reads what a machine's kernel and package manager say about it, and knows how
// package managers differ. It changes nothing, and knows none of hactl's own files.
//
// A package manager has its record in a file of its own, an entry in managers, and a host in the tests of prepare. If it
// uses neither dpkg nor rpm, it also needs a database. A program that prepare installs needs its package in each record.
package linux

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

// ProcessStatus returns the values of a line in the status of a process (proc_pid_status(5)), none if
// there is no such line. The process is a number or "self".
func ProcessStatus(ctx context.Context, files host.Reader, process, name string) ([]string, error) {
	status, err := files.ReadFile(ctx, "/proc/"+process+"/status")
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(status)) {
		if values, found := strings.CutPrefix(line, name+":"); found {
			return strings.Fields(values), nil
		}
	}
	return nil, nil
}

// IsRoot reports whether the effective user of this process is root.
func IsRoot(ctx context.Context, files host.Reader) (bool, error) {
	ids, err := ProcessStatus(ctx, files, "self", "Uid") // real, effective, saved, file system
	if err != nil {
		return false, fmt.Errorf("find out which user runs this: %w", err)
	}
	return len(ids) > 1 && ids[1] == "0", nil
}

// InContainer reports whether the kernel, with its modules and swap, belongs to another machine
// (https://systemd.io/CONTAINER_INTERFACE/).
func InContainer(ctx context.Context, files host.Reader) bool {
	return exists(ctx, files, "/run/systemd/container")
}

// SwapSpaces returns the devices and files that are in use as swap.
func SwapSpaces(ctx context.Context, files host.Reader) ([]string, error) {
	table, err := files.ReadFile(ctx, "/proc/swaps")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // a kernel without swap
	}
	if err != nil {
		return nil, fmt.Errorf("find out whether swap is on: %w", err)
	}
	_, rows, _ := strings.Cut(string(table), "\n") // after the heading
	var spaces []string
	for row := range strings.Lines(rows) {
		if fields := strings.Fields(row); len(fields) > 0 {
			spaces = append(spaces, fields[0])
		}
	}
	return spaces, nil
}

// SwapIsOn reports whether swap is known to be in use.
func SwapIsOn(ctx context.Context, files host.Reader) bool {
	spaces, _ := SwapSpaces(ctx, files)
	return len(spaces) > 0
}

func exists(ctx context.Context, files host.Reader, file string) bool {
	_, err := files.Stat(ctx, file)
	return err == nil
}
