package machinestate

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/machine/mounts"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/secret"
)

const theMount = "the mount "

// usedDirs are the directories without which a node does not work.
var usedDirs = []string{
	"/etc/cni", "/etc/containerd", "/etc/kubernetes", "/opt/cni", "/run/containerd", "/run/netns", "/sys/fs/cgroup", "/tmp", "/usr/local/bin",
	"/var/lib/cni", "/var/lib/containerd", "/var/lib/etcd", "/var/lib/kubelet", "/var/log/pods",
}

// passingMount matches the mounts of pods, containers, logins and snaps.
var passingMount = regexp.MustCompile(`/(pods|plugins|tmpmounts|netns)/|^/run/(containerd|containers|docker|user|credentials|snapd|ipcns|utsns)/|` +
	`^/var/lib/(docker|containers)/|^/snap/|binfmt_misc`)

// mountsByPoint describes the mounts that the machine's services see, without the names of devices, which a
// reboot can change.
func (r reader) mountsByPoint(ctx context.Context) Things {
	things := Things{}
	for _, m := range mounts.Parse(r.text(ctx, "/proc/1/mountinfo")) {
		if passingMount.MatchString(m.Point) {
			continue
		}
		value := m.Type
		if m.Root != "/" {
			value += " from " + mounts.Escape(m.Root)
		}
		for _, option := range []string{"ro", "noexec", "nosuid", "nodev"} {
			if slices.Contains(m.Options, option) {
				value += " " + option
			}
		}
		things.add(mounts.Escape(m.Point), secret.Hide(value))
	}
	return things
}

var mountSource = regexp.MustCompile(` from \S+`)

// withoutSource leaves the bound directory or subvolume out of the description of a mount.
func withoutSource(description string) string { return mountSource.ReplaceAllString(description, "") }

func (r reader) mounts(ctx context.Context) Things {
	var things Things
	for point, value := range r.mountsByPoint(ctx) {
		if things == nil {
			things = Things{}
		}
		things[theMount+point] = value
	}
	return things
}

func isBelow(dir, point string) bool {
	return strings.HasPrefix(dir+"/", strings.TrimSuffix(point, "/")+"/")
}

// isUsed reports whether a mount holds one of usedDirs, or a part of one.
func isUsed(point string) bool {
	return slices.ContainsFunc(usedDirs, func(dir string) bool { return isBelow(dir, point) || isBelow(point, dir) })
}

// ChangedMounts returns, by mount point, how the mounts that a node uses differ from the record.
func ChangedMounts(ctx context.Context, h host.Machine) map[string]Change {
	changed := map[string]Change{}
	present := reader{h}.mounts(ctx)
	if present == nil {
		return nil
	}
	for _, c := range compare(readRecord(ctx, h, File).State, State{Mounts: present.shortened()}) {
		if point := strings.TrimPrefix(c.Thing, theMount); isUsed(point) && point != "/" {
			changed[point] = c
		}
	}
	return changed
}

// capacity returns what is nearly or fully used up. Amounts would differ at each reading.
func (r reader) capacity(ctx context.Context) Things {
	things := Things{}
	judge := func(name string, free, all float64) {
		switch {
		case all == 0:
		case free < all/100:
			things[name] = "used up"
		case free < all/10:
			things[name] = "nearly used up"
		}
	}
	number := func(text string) float64 {
		n, _ := strconv.ParseFloat(text, 64) // what cannot be read has no size
		return n
	}
	command := []string{"stat", "-f", "-c", "%n %a %b %d %c"}
	for point := range r.mountsByPoint(ctx) {
		if isUsed(point) && !isBelow(point, "/sys") {
			command = append(command, point)
		}
	}
	out, _ := r.host.Probe(ctx, command...) // it goes on after one that fails
	for _, words := range rows(string(out)) {
		if len(words) == 5 {
			judge("the space of "+words[0], number(words[1]), number(words[2]))
			judge("the supply of inodes of "+words[0], number(words[3]), number(words[4]))
		}
	}
	const tracking = "/proc/sys/net/netfilter/nf_conntrack_"
	connections := number(r.text(ctx, tracking+"max"))
	judge("the table of connections (nf_conntrack_max)", connections-number(r.text(ctx, tracking+"count")), connections)
	return things
}
