//go:build linux

package nodes

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

const cgroupRoot = "/sys/fs/cgroup"

// controllers are those that the nodes get on cgroup v2.
var controllers = []string{"cpu", "cpuset", "io", "memory", "pids"}

// hierarchies are the control group mounts of this machine. On version 1 (and the
// hybrid of both), each controller has its own hierarchy; version 2 has a single one.
type hierarchies struct {
	mounts  []string
	unified bool
}

func findHierarchies() (hierarchies, error) {
	data, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return hierarchies{}, err
	}
	h := parseMountinfo(string(data))
	if len(h.mounts) == 0 {
		return h, errors.New("no control groups are mounted below /sys/fs/cgroup")
	}
	return h, nil
}

func parseMountinfo(text string) hierarchies {
	var h hierarchies
	for scan := bufio.NewScanner(strings.NewReader(text)); scan.Scan(); {
		before, after, ok := strings.Cut(scan.Text(), " - ")
		fields := strings.Fields(before)
		if !ok || len(fields) < 6 {
			continue
		}
		kind, _, _ := strings.Cut(after, " ")
		if kind != "cgroup" && kind != "cgroup2" {
			continue
		}
		if kind == "cgroup2" && fields[4] == cgroupRoot {
			// Further mounts, such as those of Cilium or a VPN client, are none of the lab's.
			return hierarchies{mounts: []string{cgroupRoot}, unified: true}
		}
		h.mounts = append(h.mounts, fields[4])
	}
	return h
}

func cgroupName(lab string) string { return "hactl-lab-" + lab }

// dirs returns the group of a node, or of the keeper, in every hierarchy.
func (h hierarchies) dirs(lab, member string) []string {
	var dirs []string
	for _, mount := range h.mounts {
		dirs = append(dirs, filepath.Join(mount, cgroupName(lab), member))
	}
	return dirs
}

// create creates a group for member in every hierarchy, and returns the files
// through which a process joins them.
func (h hierarchies) create(lab, member string) (procs []string, err error) {
	for _, mount := range h.mounts {
		dir := mount
		for part := range strings.SplitSeq(filepath.Join(cgroupName(lab), member), string(filepath.Separator)) {
			parent := dir
			dir = filepath.Join(parent, part)
			if err := makeGroup(parent, dir); err != nil {
				return nil, fmt.Errorf("control group %s: %w", dir, err)
			}
		}
		raiseCPUWeight(filepath.Join(mount, cgroupName(lab)))
		procs = append(procs, filepath.Join(dir, "cgroup.procs"))
	}
	return procs, nil
}

// raiseCPUWeight gives a lab four times the default weight. Otherwise one busy process gets
// as much CPU time as all nodes together, and their health checks time out.
func raiseCPUWeight(group string) {
	for file, weight := range map[string]string{"cpu.shares": "4096", "cpu.weight": "400"} {
		// Only the hierarchy with the CPU controller has one of the files.
		_ = os.WriteFile(filepath.Join(group, file), []byte(weight), 0o644)
	}
}

// makeGroup creates a group that processes can join and that can have children.
func makeGroup(parent, dir string) error {
	// On version 2, a child has the controllers that its parent enables for it.
	available := words(filepath.Join(parent, "cgroup.controllers"))
	for _, controller := range controllers {
		if !slices.Contains(available, controller) {
			continue
		}
		err := os.WriteFile(filepath.Join(parent, "cgroup.subtree_control"), []byte("+"+controller), 0o644)
		if err != nil && !errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("pass on controller %s: %w", controller, err)
		}
	}
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if len(available) > 0 {
		return nil
	}
	// On version 1, no process can join a cpuset without processors and memory.
	for _, name := range []string{"cpuset.cpus", "cpuset.mems"} {
		own, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil || strings.TrimSpace(string(own)) != "" {
			continue
		}
		data, err := os.ReadFile(filepath.Join(parent, name))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o644); err != nil && strings.TrimSpace(string(data)) != "" {
			return err
		}
	}
	inherit := filepath.Join(dir, "cgroup.clone_children")
	if _, err := os.Stat(inherit); err == nil {
		return os.WriteFile(inherit, []byte("1"), 0o644)
	}
	return nil
}

// freeze suspends every process of a node.
func (h hierarchies) freeze(lab, member string) error {
	file, frozen, _ := h.freezer(lab, member)
	if file == "" {
		return errors.New("this machine's control groups cannot freeze processes")
	}
	return os.WriteFile(file, []byte(frozen), 0o644)
}

// thaw resumes them. It is not an error if they were not frozen.
func (h hierarchies) thaw(lab, member string) error {
	file, _, thawed := h.freezer(lab, member)
	if file == "" {
		return nil
	}
	return os.WriteFile(file, []byte(thawed), 0o644)
}

// freezer returns the file that freezes a node, or "", and the values to write to
// it.
func (h hierarchies) freezer(lab, member string) (file, frozen, thawed string) {
	name, frozen, thawed := "freezer.state", "FROZEN", "THAWED"
	if h.unified {
		name, frozen, thawed = "cgroup.freeze", "1", "0"
	}
	for _, dir := range h.dirs(lab, member) {
		file := filepath.Join(dir, name)
		if _, err := os.Stat(file); err == nil {
			return file, frozen, thawed
		}
	}
	return "", frozen, thawed
}

// frozen reports whether a node is paused.
func (h hierarchies) frozen(lab, member string) bool {
	file, _, thawed := h.freezer(lab, member)
	data, err := os.ReadFile(file)
	return err == nil && strings.TrimSpace(string(data)) != thawed
}

// throttlePeriod is short, so that the nodes are slow all the time: with the kernel's
// 100 ms, they would stop for up to 50 ms again and again.
const throttlePeriod = 10 * time.Millisecond

// throttle limits the CPU time of the whole lab to a share of this machine's.
func (h hierarchies) throttle(lab string, share float64) error {
	period := strconv.FormatInt(throttlePeriod.Microseconds(), 10)
	quota := "max"
	if !h.unified {
		quota = "-1"
	}
	if share < 1 {
		quota = strconv.Itoa(int(share * float64(runtime.NumCPU()) * float64(throttlePeriod.Microseconds())))
	}
	// See the kernel's sched-bwc.rst and cgroup-v2.rst.
	files := [][2]string{{"cpu.cfs_period_us", period}, {"cpu.cfs_quota_us", quota}}
	if h.unified {
		files = [][2]string{{"cpu.max", quota + " " + period}}
	}
	for _, dir := range h.dirs(lab, "") {
		if !exists(filepath.Join(dir, files[0][0])) {
			continue
		}
		for _, file := range files {
			if err := os.WriteFile(filepath.Join(dir, file[0]), []byte(file[1]), 0o644); err != nil {
				return err
			}
		}
		return nil
	}
	return errors.New("this machine's control groups cannot limit CPU time")
}

// remove removes the groups of a member, or of the whole lab if member is "". Their
// processes must have exited; it waits until the kernel has noticed.
func (h hierarchies) remove(ctx context.Context, lab, member string) error {
	return until(ctx, 10*time.Second, "removal of the control groups of "+lab+" "+member, func() (bool, error) {
		busy := false
		for _, dir := range h.dirs(lab, member) {
			busy = !removeGroups(dir) || busy
		}
		return !busy, nil
	})
}

// removeGroups removes a group and the groups in it, and reports whether it is gone.
// os.RemoveAll does not work, because the files in a group cannot be removed.
func removeGroups(dir string) bool {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return true
	}
	for _, e := range entries {
		if e.IsDir() {
			removeGroups(filepath.Join(dir, e.Name()))
		}
	}
	err = os.Remove(dir)
	return err == nil || errors.Is(err, fs.ErrNotExist)
}

// words returns those of a file of the kernel, and none if it is missing.
func words(file string) []string {
	data, _ := os.ReadFile(file)
	return strings.Fields(string(data))
}
