//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/e2e/bench/meter"
	"github.com/hactl/hactl/e2e/nodes"
)

// load measures whether the machine was free for the lab.
type load struct {
	lab   *nodes.Lab
	began counters
}

// counters are sums over all processors since the machine or the lab started.
type counters struct{ total, busy, lab time.Duration }

func startLoad(lab *nodes.Lab) (*load, error) {
	c, err := readCounters(lab)
	return &load{lab: lab, began: c}, err
}

// sinceStart returns the CPU time that the lab used since the start, in seconds, and the
// share of all processors that was used outside of the lab: by other programs, the kernel
// itself, or the host of a virtual machine.
func (l *load) sinceStart() (used, others float64, err error) {
	c, err := readCounters(l.lab)
	if err != nil {
		return 0, 0, err
	}
	inLab := c.lab - l.began.lab
	outside := c.busy - l.began.busy - inLab
	return inLab.Seconds(), max(0, outside.Seconds()/(c.total-l.began.total).Seconds()), nil
}

func readCounters(lab *nodes.Lab) (counters, error) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return counters{}, err
	}
	c, err := parseStat(string(stat))
	if err != nil {
		return c, err
	}
	c.lab, err = lab.ProcessorTime()
	return c, err
}

// parseStat reads the first line of /proc/stat, see proc(5): user, nice,
// system, idle, iowait, irq, softirq, steal; the later fields are included in user.
func parseStat(stat string) (c counters, err error) {
	line, _, _ := strings.Cut(stat, "\n")
	fields := strings.Fields(line)
	if len(fields) < 9 || fields[0] != "cpu" {
		return c, fmt.Errorf("unexpected first line of /proc/stat: %q", line)
	}
	var errs []error
	for i, field := range fields[1:9] {
		n, err := strconv.ParseInt(field, 10, 64)
		errs = append(errs, err)
		spent := time.Duration(n) * time.Second / meter.ClockTicks
		c.total += spent
		if i != 3 && i != 4 {
			c.busy += spent
		}
	}
	return c, errors.Join(errs...)
}
