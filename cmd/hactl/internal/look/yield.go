package look

import (
	"os"
	"path"
	"slices"
	"strings"
)

const (
	// group is the control group of all looks, beside that of the pods. A nice value would count only
	// within the login's own group. A scope of systemd would fill the journal, and is not removed everywhere.
	group = "hactl-look"
	// writer stands for the process that writes it to cgroup.procs.
	writer = "0"
)

// yield moves the process of a login to a group with a quarter of the usual CPU weight, and returns the
// function that moves it back. Memberships is /proc/self/cgroup. A service or a container keeps its
// processes. Without root or the CPU controller, nothing happens.
func yield(mount, memberships string) (back func()) {
	if !strings.Contains(memberships, ":/user.slice/") && !strings.Contains(memberships, "/ssh") {
		return func() {}
	}
	own, file, weight := "", "cpu.weight", "25"
	for line := range strings.Lines(memberships) {
		_, entry, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, dir, _ := strings.Cut(entry, ":")
		if controllers == "" {
			own = dir
		} else if slices.Contains(strings.Split(controllers, ","), "cpu") { // cgroup v1
			mount, own, file, weight = path.Join(mount, "cpu"), dir, "cpu.shares", "256"
			break
		}
	}
	write := func(dir, file, value string) error {
		return os.WriteFile(path.Join(mount, dir, file), []byte(value), 0o644)
	}
	_ = os.Mkdir(path.Join(mount, group), 0o755) // mostly it exists
	err := write(group, file, weight)
	if err == nil {
		err = write(group, "cgroup.procs", writer)
	}
	return func() {
		if err == nil {
			_ = write(own, "cgroup.procs", writer) // the login may have ended
		}
	}
}
