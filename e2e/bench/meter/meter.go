//go:build linux

// Package meter measures commands on a node: their time, CPU time, memory and output.
package meter

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/e2e/nodes"
)

const (
	// Command is the subcommand that runs the meter. The program is on the
	// nodes at Path for that.
	Command = "meter"
	Path    = "/usr/local/bin/bench"
	// samplePeriod is the interval for reading the peak memory. The kernel keeps
	// the peak, so only growth in the last moments can be missed.
	samplePeriod = 10 * time.Millisecond
	// ClockTicks is the number of ticks per second in /proc: 100 on every
	// architecture that Go supports, see proc(5) and the kernel's USER_HZ.
	ClockTicks = 100
)

// Run runs a command and prints the wall-clock time, CPU time and peak memory of
// that process as JSON. The values of wait4 would include the programs that it
// runs, such as "kubelet --version".
func Run(argv []string, out io.Writer) error {
	c := exec.Command(argv[0], argv[1:]...)
	stdout, err := c.StdoutPipe()
	if err != nil {
		return err
	}
	var stderr bytes.Buffer
	c.Stderr = &stderr
	m := Result{Began: time.Now()}
	if err := c.Start(); err != nil {
		return err
	}
	var reading sync.WaitGroup
	reading.Go(func() { m.Stdout = readLines(stdout) })
	ended := make(chan error, 1)
	go func() { ended <- waitExit(c.Process.Pid) }()
	if m.Peak, m.Mapped, err = watchPeak(c.Process.Pid, ended); err != nil {
		return err
	}
	m.Ended = time.Now()
	// The process is a zombie now: its counters are final.
	if m.CPU, err = processorTime(c.Process.Pid); err != nil {
		return err
	}
	reading.Wait()
	if err := c.Wait(); err != nil && c.ProcessState == nil {
		return err
	}
	m.Code, m.Stderr = c.ProcessState.ExitCode(), stderr.String()
	return json.NewEncoder(out).Encode(m)
}

// readLines reads lines and records when each arrived.
func readLines(r io.Reader) (lines []Line) {
	scan := bufio.NewScanner(r)
	scan.Buffer(nil, 1<<20)
	for scan.Scan() {
		lines = append(lines, Line{At: time.Now(), Text: scan.Text()})
	}
	return lines
}

// waitExit returns when the process has exited, and leaves it as a zombie.
func waitExit(pid int) error {
	for {
		err := unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// watchPeak reads the peak memory, and how much of it are pages of files, until
// the process has exited.
func watchPeak(pid int, ended <-chan error) (peak, mapped int64, err error) {
	tick := time.NewTicker(samplePeriod)
	defer tick.Stop()
	for {
		if data, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)); err == nil {
			if now := StatusBytes(data, "VmHWM:"); now > peak {
				peak, mapped = now, StatusBytes(data, "RssFile:")
			}
		}
		select {
		case err := <-ended:
			return peak, mapped, err
		case <-tick.C:
		}
	}
}

// StatusBytes returns an amount of memory in /proc/PID/status in bytes. It is 0 if
// the field is missing, as for a process that has exited.
func StatusBytes(status []byte, name string) int64 {
	_, rest, _ := bytes.Cut(status, []byte(name))
	fields := bytes.Fields(rest)
	if len(fields) == 0 {
		return 0
	}
	kilobytes, err := strconv.ParseInt(string(fields[0]), 10, 64)
	if err != nil {
		return 0
	}
	return kilobytes << 10
}

// processorTime returns the CPU time of a process without its children, in

// seconds.
func processorTime(pid int) (float64, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	return ParseProcessorTime(string(data))
}

// ParseProcessorTime adds the fields 14 and 15 of /proc/PID/stat, see proc(5).
// The second field, the program's name, may contain spaces and brackets.
func ParseProcessorTime(stat string) (float64, error) {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if len(fields) < 13 {
		return 0, fmt.Errorf("process status %q: too few fields", stat)
	}
	user, err1 := strconv.ParseUint(fields[11], 10, 64)
	system, err2 := strconv.ParseUint(fields[12], 10, 64)
	return float64(user+system) / ClockTicks, errors.Join(err1, err2)
}

// Result is the measurement of a command by the meter on a node.
type Result struct {
	Began, Ended time.Time
	Code         int
	CPU          float64 // seconds
	Peak, Mapped int64   // bytes
	Stdout       []Line
	Stderr       string

	Used float64 // CPU time of all nodes in the meantime, in seconds
}

// Line is a line of output and when it arrived.
type Line struct {
	At   time.Time
	Text string
}

// Measure runs a command on a node with the meter, whatever its exit code.
func Measure(ctx context.Context, n *nodes.Node, argv []string) (m Result, err error) {
	r, err := n.Run(ctx, append([]string{Path, Command}, argv...)...)
	if err != nil {
		return m, err
	}
	return m, json.Unmarshal(r.Stdout, &m)
}
