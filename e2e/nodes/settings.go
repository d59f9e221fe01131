//go:build linux

package nodes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// setting is something of this machine that labs change while they run.
type setting struct {
	// change describes it to people, and is its key in savedSettings.
	change string
	// read returns the current value, and whether labs can run with that.
	read  func() (value string, fits bool)
	apply func(context.Context) error
	// revert leaves a setting alone that others have come to rely on.
	revert func(ctx context.Context, before string) error
}

func (h hierarchies) settings() []setting {
	list := []setting{
		// The kernel counts these per user, and the programs of all nodes run as root. With the
		// usual 128 instances, the kubelet of the fourth node does not start.
		limit("fs/inotify/max_user_instances", 8192),
		limit("fs/inotify/max_user_watches", 524288),
		bridgeFilter(),
	}
	if h.unified {
		for _, name := range controllers {
			list = append(list, controller(name))
		}
	}
	return list
}

func limit(name string, least int) setting {
	file, raised := "/proc/sys/"+name, strconv.Itoa(least)
	current := func() string { return strings.Join(words(file), "") }
	return setting{
		change: "raise " + name + " to " + raised,
		read: func() (string, bool) {
			have, err := strconv.Atoi(current())
			return current(), err == nil && have >= least
		},
		apply: func(context.Context) error { return os.WriteFile(file, []byte(raised), 0o644) },
		revert: func(_ context.Context, before string) error {
			if current() != raised {
				return nil
			}
			return os.WriteFile(file, []byte(before), 0o644)
		},
	}
}

func controller(name string) setting {
	const file = cgroupRoot + "/cgroup.subtree_control"
	return setting{
		change: "enable the cgroup controller " + name,
		read:   func() (string, bool) { return "", slices.Contains(words(file), name) },
		apply:  func(context.Context) error { return os.WriteFile(file, []byte("+"+name), 0o644) },
		revert: func(context.Context, string) error {
			err := os.WriteFile(file, []byte("-"+name), 0o644)
			if errors.Is(err, syscall.EBUSY) { // another group uses it
				return nil
			}
			return err
		},
	}
}

const bridgeSettings = "/proc/sys/net/bridge"

// bridgeFilter loads br_netfilter for the nodes only. By default, the module would subject the
// machine's own bridges to its firewall, where Docker's policy of DROP cuts off virtual machines.
func bridgeFilter() setting {
	switches := func() []string {
		files, _ := filepath.Glob(bridgeSettings + "/bridge-nf-call-*") // the pattern is valid
		return files
	}
	return setting{
		change: "load the kernel module br_netfilter, for the nodes' bridges only",
		read:   func() (string, bool) { return "", exists(bridgeSettings) },
		apply: func(ctx context.Context) error {
			err := quietly(exec.CommandContext(ctx, "modprobe", "br_netfilter"))
			for _, file := range switches() {
				err = errors.Join(err, os.WriteFile(file, []byte("0"), 0o644))
			}
			return err
		},
		revert: func(ctx context.Context, _ string) error {
			turnedOn := slices.ContainsFunc(switches(), func(file string) bool { return slices.Contains(words(file), "1") })
			if turnedOn || !slices.Contains(words("/sys/module/br_netfilter/refcnt"), "0") {
				return nil
			}
			// modprobe -r would also unload bridge, and so delete the machine's bridges.
			return quietly(exec.CommandContext(ctx, "rmmod", "br_netfilter"))
		},
	}
}

// settingsLock is the name of a lock. It is not a valid name of a lab.
const settingsLock = "settings."

// savedSettings has the values from before the first lab. Like the changes, it ends with a reboot.
const savedSettings = "/run/hactl-lab-settings.json"

// changeSettings names and makes the changes that this machine needs for a lab.
func (h hierarchies) changeSettings(ctx context.Context, progress io.Writer) error {
	unlock, err := lockLab(ctx, settingsLock)
	if err != nil {
		return err
	}
	defer unlock()
	saved := make(map[string]string)
	err = readJSON(savedSettings, &saved)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, s := range h.settings() {
		value, fits := s.read()
		if fits {
			continue
		}
		// Save before the change, so that a crash between them does no harm.
		saved[s.change] = value
		err := writeJSON(savedSettings, saved)
		if err != nil {
			return err
		}
		fmt.Fprintln(progress, "while labs run:", s.change)
		err = s.apply(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", s.change, err)
		}
	}
	// The kernel loads the other modules on demand, but kube-proxy only looks for this one.
	if exists(conntrackSettings) {
		return nil
	}
	return quietly(exec.CommandContext(ctx, "modprobe", "nf_conntrack"))
}

// revertSettings takes the changes back when the last lab has ended.
func (h hierarchies) revertSettings(ctx context.Context) error {
	unlock, err := lockLab(ctx, settingsLock)
	if err != nil {
		return err
	}
	defer unlock()
	all, err := labs()
	if err != nil || slices.ContainsFunc(all, runs) || !exists(savedSettings) {
		return err
	}
	var saved map[string]string
	err = readJSON(savedSettings, &saved)
	for _, s := range h.settings() {
		before, changed := saved[s.change]
		if changed {
			err = errors.Join(err, s.revert(ctx, before))
		}
	}
	if err != nil {
		return fmt.Errorf("revert the settings of this machine: %w", err)
	}
	return os.Remove(savedSettings)
}

// runs reports whether a lab of that name is running or starting: its directory
// exists before its keeper runs.
func runs(lab string) bool {
	r, err := readRecord(lab)
	return err != nil || r.Keeper.alive()
}
