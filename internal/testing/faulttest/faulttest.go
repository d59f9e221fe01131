// Package faulttest draws faults of a machine, for tests only. It picks one thing from the live state, and removes,
// changes or exhausts it. It knows nothing of Kubernetes, or of what hactl looks for.
//
// Its faults stay within one network namespace and one mount namespace, so they fit a machine in a container.
package faulttest

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/machine/linux"
)

// Machine is where faults are drawn.
type Machine struct {
	// Read returns the output of a command line that changes nothing.
	Read func(command string) string
	// Spare is an address in its network at which nothing answers.
	Spare string
}

// Fault is one change of a machine.
type Fault struct {
	Kind string
	// Cause and Undo are command lines. Undo is "" for a link that only its owner can make again, and it
	// does not restore the routes that went with a link or an address.
	Cause, Undo string
	// Names are the words by which a report names the thing that has changed.
	Names []string
}

// NamedIn returns the index of the first line that has all Names, or -1.
func (f Fault) NamedIn(lines []string) int {
	for i, line := range lines {
		missing := false
		for _, name := range f.Names {
			missing = missing || !regexp.MustCompile(`(?i)(^|[^\w/.])`+regexp.QuoteMeta(name)+`($|[^\w/])`).MatchString(line)
		}
		if !missing {
			return i
		}
	}
	return -1
}

// Draw returns a fault. Each kind of thing is as likely as any other, unless the machine has none of it.
func (m Machine) Draw(random *rand.Rand) Fault {
	kinds := []func() []Fault{m.links, m.addresses, m.routes, m.settings, m.filters, m.nameServers, m.mounts, m.capacity}
	for _, i := range random.Perm(len(kinds)) {
		if list := kinds[i](); len(list) > 0 {
			return list[random.IntN(len(list))]
		}
	}
	return Fault{}
}

// matches returns the groups of each line of a command's output that matches.
func (m Machine) matches(command, pattern string) (list [][]string) {
	for _, match := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(m.Read(command), -1) {
		list = append(list, match[1:])
	}
	return list
}

func fault(kind, cause, undo string, names ...string) Fault { return Fault{kind, cause, undo, names} }

func (m Machine) links() (list []Fault) {
	defaultRoute := m.Read("ip -4 route show default")
	for _, link := range m.matches("ip -o link show", `^\d+: ([^:@]+)\S* <\S*\bUP\b\S*> mtu (\d+)`) {
		name, set := link[0], "ip link set "+link[0]
		list = append(list, fault("link", set+" down", set+" up", name), fault("link", set+" mtu 1300", set+" mtu "+link[1], "MTU", name))
		if name != "lo" && !strings.Contains(defaultRoute, " dev "+name) {
			list = append(list, fault("link", "ip link delete "+name, "", name))
		}
	}
	return list
}

func (m Machine) addresses() (list []Fault) {
	for _, a := range m.matches("ip -o -4 address show", `^\d+: (\S+) +inet (([\d.]+)/\d+)`) {
		address := a[1] + " dev " + a[0]
		list = append(list, fault("address", "ip address delete "+address, "ip address replace "+address, "address", a[1]))
	}
	return list
}

func (m Machine) routes() (list []Fault) {
	for _, r := range m.matches("ip -4 route show", `^((\S+) .*?)(?: linkdown)? *$`) {
		route, to := r[0], r[1]
		list = append(list, fault("route", "ip route delete "+to, "ip route replace "+route, "route", to),
			fault("route", "ip route replace blackhole "+to, "ip route replace "+route, "route", to))
	}
	return list
}

// settings turns off a switch of the network that is on.
func (m Machine) settings() (list []Fault) {
	const command = "grep -rs ^1$ /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf /proc/sys/net/bridge"
	for _, s := range m.matches(command, `^(/proc/sys/(\S+)):1$`) {
		list = append(list, fault("kernel setting", "echo 0 >"+s[0], "echo 1 >"+s[0], linux.SysctlName(s[1])))
	}
	return list
}

// filters closes a port on which something listens, or removes a rule of a built-in chain.
func (m Machine) filters() (list []Fault) {
	for _, port := range m.matches("ss -Hlntu", `^(tcp|udp) +\S+ +\d+ +\d+ +\S+:(\d+) `) {
		rule := "INPUT -p " + port[0] + " --dport " + port[1] + " -j DROP"
		list = append(list, fault("filter rule", "iptables -I "+rule, "iptables -D "+rule, port[1], "DROP"))
	}
	for _, table := range []string{"filter", "nat"} {
		tool := "iptables -t " + table
		for _, r := range m.matches(tool+" -S", `^-A ((INPUT|FORWARD|OUTPUT|PREROUTING|POSTROUTING) .*-j (\S+))$`) {
			list = append(list, fault("filter rule", tool+" -D "+r[0], tool+" -C "+r[0]+" || "+tool+" -I "+r[0], r[1], r[2]))
		}
	}
	return list
}

func (m Machine) nameServers() (list []Fault) {
	replace := func(from, to string) string {
		return fmt.Sprintf(`text=$(sed 's/^nameserver %s$/nameserver %s/' /etc/resolv.conf); echo "$text" >/etc/resolv.conf`, from, to)
	}
	for _, server := range m.matches("cat /etc/resolv.conf", `^nameserver ([\d.]+)$`) {
		list = append(list, fault("name server", replace(server[0], m.Spare), replace(m.Spare, server[0]), m.Spare))
	}
	return list
}

// mountLine matches a writable mount of a directory near the root, outside those of the kernel.
const mountLine = `^\S+ \S+ \S+ \S+ (/(?:run|tmp|opt|var|etc|usr)(?:/[a-z]+){0,2}) rw\S* .*- (\S+) `

// ownMounts returns their points and types, without those that the manager of a container shares with it.
func (m Machine) ownMounts() [][]string {
	isShared := func(mount []string) bool { return strings.HasPrefix(mount[0], "/run/host") }
	return slices.DeleteFunc(m.matches("cat /proc/1/mountinfo", mountLine), isShared)
}

func (m Machine) mounts() (list []Fault) {
	for _, mount := range m.ownMounts() {
		point := mount[0]
		list = append(list, fault("mount", "mount -o remount,bind,ro "+point, "mount -o remount,bind,rw "+point, "mount", point))
		if point != "/run" { // without it, nothing could undo that
			list = append(list, fault("mount", "mount -t tmpfs -o size=256m empty "+point, "umount --lazy "+point, point))
		}
	}
	return list
}

// capacity shrinks a file system in memory to what it holds, which costs no memory. A disk may be shared.
func (m Machine) capacity() (list []Fault) {
	for _, mount := range m.ownMounts() {
		if mount[1] != "tmpfs" {
			continue
		}
		point, remount := mount[0], "mount -o remount,"
		for _, amounts := range m.matches("stat -f -c '%b %f %c %d' "+point, `^(\d+) (\d+) (\d+) (\d+)$`) {
			var n [4]int
			for i, text := range amounts {
				n[i], _ = strconv.Atoi(text) // the pattern has only digits
			}
			limit := func(option string, n int) string { return fmt.Sprintf("%s%s=%d %s", remount, option, max(n, 1), point) }
			filler := point + "/filler" // takes the one block that an empty file system keeps
			fill := limit("nr_blocks", n[0]-n[1]) + " && { head -c 1M /dev/zero >" + filler + " || true; }"
			list = append(list, fault("space", fill, "rm "+filler+"; "+limit("nr_blocks", n[0]), "space", point))
			if n[2] > 0 {
				list = append(list, fault("inodes", limit("nr_inodes", n[2]-n[3]), limit("nr_inodes", n[2]), "inodes", point))
			}
		}
	}
	return list
}
