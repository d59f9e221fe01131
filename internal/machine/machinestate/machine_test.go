//go:build linux

package machinestate_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

const (
	links     = "ip -o link show"
	addresses = "ip -o address show"
	routes    = "ip -o route show table all"
	rules     = "iptables-save"
	mounts    = "/proc/1/mountinfo"
	usage     = "stat"
)

// worker has the output of commands and the files of a node with flannel.
func worker() map[string]string {
	return map[string]string{
		links: `1: lo: <LOOPBACK,UP,LOWER_UP> mtu 65536 qdisc noqueue state UNKNOWN mode DEFAULT group default qlen 1000\    link/loopback 00:00:00:00:00:00
2: eth0@if7: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1500 qdisc noqueue state UP mode DEFAULT group default qlen 1000\    link/ether 52:54:00:00:00:21
3: flannel.1: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1450 qdisc noqueue state UNKNOWN mode DEFAULT group default \    link/ether 6a:01:02:03:04:05
4: cni0: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1450 qdisc noqueue state UP mode DEFAULT group default qlen 1000\    link/ether 6a:01:02:03:04:06
`,
		addresses: `1: lo    inet 127.0.0.1/8 scope host lo\       valid_lft forever preferred_lft forever
2: eth0    inet 10.0.0.21/24 brd 10.0.0.255 scope global dynamic eth0\       valid_lft 3412sec preferred_lft 3412sec
3: flannel.1    inet 10.244.1.0/32 scope global flannel.1\       valid_lft forever preferred_lft forever
4: cni0    inet 10.244.1.1/24 brd 10.244.1.255 scope global cni0\       valid_lft forever preferred_lft forever
`,
		routes: `default via 10.0.0.1 dev eth0
10.0.0.0/24 dev eth0 proto kernel scope link src 10.0.0.21
10.244.0.0/24 via 10.244.0.0 dev flannel.1 onlink
10.244.1.0/24 dev cni0 proto kernel scope link src 10.244.1.1
local 10.0.0.21 dev eth0 table local proto kernel scope host src 10.0.0.21
default via fe80::1 dev eth0 proto ra metric 1024 expires 1795sec pref medium
`,
		rules: `*filter
:INPUT ACCEPT [17:1020]
:KUBE-SERVICES - [0:0]
-A FORWARD -m comment --comment "kubernetes forwarding rules" -j KUBE-FORWARD
-A FORWARD -m comment --comment "flanneld forward" -j FLANNEL-FWD
COMMIT
*nat
-A PREROUTING -m comment --comment "kubernetes service portals" -j KUBE-SERVICES
-A POSTROUTING -m comment --comment "flanneld masq" -j FLANNEL-POSTRTG
-A KUBE-SERVICES -d 10.96.0.1/32 -p tcp -m tcp --dport 443 -j KUBE-SVC-NPX46M4PTMTKRN6Y
COMMIT
`,
		"ss -Hlntu": "udp UNCONN 0 0 0.0.0.0:8472 0.0.0.0:*\ntcp LISTEN 0 4096 *:10250 *:*\n",
		usage:       "/ 5000 9000 7000 8000\n/run 900 1000 700 800\n/var/lib/kubelet 4000 5000 3000 4000\n",
		mounts: `20 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw
21 20 0:22 / /run rw,nosuid,nodev shared:2 - tmpfs tmpfs rw,size=4000k
22 20 8:17 / /var/lib/kubelet rw,relatime shared:3 - xfs /dev/sdb1 rw
`,
		"/etc/resolv.conf":                             "nameserver 10.0.0.2\n",
		"/etc/hosts":                                   "127.0.0.1 localhost\n",
		"/proc/modules":                                "br_netfilter 32768 0 - Live 0x0\nvxlan 106496 0 - Live 0x0\n",
		"/proc/sys/kernel/osrelease":                   "6.12.1\n",
		"/proc/sys/net/ipv4/ip_forward":                "1\n",
		"/proc/sys/net/ipv4/conf/flannel.1/forwarding": "1\n",
		"/proc/sys/net/bridge/bridge-nf-call-iptables": "1\n",
	}
}

// machine is a simulated one. Texts are its files, and the output of its commands.
type machine struct {
	*testing.T
	host  *hosttest.Memory
	texts map[string]string
}

func newMachine(t *testing.T) *machine {
	m := &machine{t, hosttest.NewMemory(), worker()}
	for _, program := range []string{"ip", rules} {
		m.host.Handle(program, func(argv []string) ([]byte, error) { return []byte(m.texts[strings.Join(argv, " ")]), nil })
	}
	m.host.Handle(usage, func([]string) ([]byte, error) { return []byte(m.texts[usage]), nil })
	for name, text := range m.texts {
		m.set(name, text)
	}
	return m
}

func (m *machine) set(name, text string) {
	if m.texts[name] = text; name[0] != '/' {
		return
	}
	if err := m.host.WriteFile(m.Context(), name, []byte(text), 0o644); err != nil {
		m.Fatal(err)
	}
}

func (m *machine) edit(name, pattern, replacement string) {
	m.set(name, regexp.MustCompile("(?m)"+pattern).ReplaceAllString(m.texts[name], replacement))
}

func (m *machine) add(name, lines string) { m.set(name, m.texts[name]+lines+"\n") }

func noNetwork(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("no network")
}

func (m *machine) remember() {
	if _, err := machinestate.Remember(m.Context(), m.host, noNetwork, time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)); err != nil {
		m.Fatal(err)
	}
}

// summary returns what a user reads below the heading.
func (m *machine) summary() []string {
	return strings.Split(machinestate.Examine(m.Context(), m.host).Summary(machinestate.Symptom{}), "\n")[1:]
}

// read answers the commands of the generator.
func (m *machine) read(command string) string {
	words := strings.Fields(command)
	switch {
	case words[0] == "cat":
		return m.texts[words[1]]
	case words[0] == "grep":
		var lines []string
		for name, text := range m.texts {
			if strings.HasPrefix(name, "/proc/sys/net/") && text == "1\n" {
				lines = append(lines, name+":1\n")
			}
		}
		slices.Sort(lines)
		return strings.Join(lines, "")
	case words[0] == "iptables":
		_, table, _ := strings.Cut(m.texts[rules], "*"+words[2])
		table, _, _ = strings.Cut(table, "COMMIT")
		return table
	case words[0] == usage:
		return "1000 900 800 700"
	case strings.Contains(command, "address"):
		return m.texts[addresses]
	case strings.Contains(command, "route"):
		main, _, _ := strings.Cut(m.texts[routes], "local ")
		return main
	}
	return m.texts[command]
}

// run does what a command line of the generator does to a real machine.
func (m *machine) run(command string) {
	q := regexp.QuoteMeta
	dropRoutes := func(word string) { m.edit(routes, `^.* `+q(word)+`( .*)?\n`, "") }
	for pattern, do := range map[string]func(g []string){
		`^ip link set (\S+) down`: func(g []string) {
			m.edit(links, `^(\d+: `+q(g[1])+`\S* <.*),UP,LOWER_UP`, "$1")
			dropRoutes(g[1])
		},
		`^ip link set (\S+) mtu (\d+)`: func(g []string) { m.edit(links, `^(\d+: `+q(g[1])+`\S* \S+ mtu) \d+`, "$1 "+g[2]) },
		`^ip link delete (\S+)`: func(g []string) {
			m.edit(links, `^\d+: `+q(g[1])+`.*\n`, "")
			m.edit(addresses, `^\d+: `+q(g[1])+`.*\n`, "")
			dropRoutes(g[1])
		},
		`^ip address delete (\S+) dev (\S+)`: func(g []string) {
			m.edit(addresses, `^.* `+q(g[1])+`.*\n`, "")
			dropRoutes(g[2])
		},
		`^ip route delete (\S+)`:            func(g []string) { m.edit(routes, `^`+q(g[1])+` [^:\n]*\n`, "") },
		`^ip route replace blackhole (\S+)`: func(g []string) { m.edit(routes, `^`+q(g[1])+` [^:\n]*$`, "blackhole "+g[1]) },
		`^echo 0 >(\S+)`:                    func(g []string) { m.set(g[1], "0\n") },
		`^iptables -I (.*)`:                 func(g []string) { m.edit(rules, `^\*filter$`, "*filter\n-A "+g[1]) },
		`^iptables -t \w+ -D (.*)`:          func(g []string) { m.edit(rules, `^-A `+q(g[1])+`\n`, "") },
		`sed 's/(.*)/(.*)/' (/\S+f)\)`:      func(g []string) { m.edit(g[3], g[1], g[2]) },
		`^mount -o remount,bind,ro (\S+)`:   func(g []string) { m.edit(mounts, ` `+q(g[1])+` rw`, " "+g[1]+" ro") },
		`^mount -t tmpfs .* (\S+)$`:         func(g []string) { m.add(mounts, fmt.Sprintf("30 20 0:30 / %s rw - tmpfs empty rw", g[1])) },
		`nr_blocks=(\d+) (\S+)`:             func(g []string) { m.edit(usage, `^`+q(g[2])+` \d+ \d+`, g[2]+" 0 "+g[1]) },
		`nr_inodes=(\d+) (\S+)`:             func(g []string) { m.edit(usage, `^(`+q(g[2])+` \d+ \d+) .*`, "$1 0 "+g[1]) },
	} {
		if groups := regexp.MustCompile(pattern).FindStringSubmatch(command); groups != nil {
			do(groups)
			return
		}
	}
	m.Fatalf("the simulation does not know %q", command)
}

const podLink = `9: veth1a2b3c4d@if2: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1450 qdisc noqueue master cni0 state UP \    link/ether 6a:01:02:03:04:09`

// live changes what pods, Services, leases and time change.
func (m *machine) live() {
	m.add(links, podLink)
	m.edit(links, `04:06`, "04:09")
	m.add(addresses, `9: veth1a2b3c4d    inet6 fe80::1/64 scope link \       valid_lft forever preferred_lft forever`)
	m.add(addresses, `2: eth0    inet6 2001:db8::77/64 scope global temporary dynamic \       valid_lft 60sec preferred_lft 60sec`)
	m.edit(addresses, `3412sec`, "17sec")
	m.edit(routes, `1795sec`, "12sec")
	m.edit(rules, `17:1020`, "99:9999")
	m.edit(rules, `^\*nat$`, "*nat\n-A KUBE-SERVICES -d 10.96.7.7/32 -j KUBE-SVC-A\n-A KUBE-SEP-B -j DNAT --to-destination 10.244.1.9:80\n-A POSTROUTING -s 10.244.1.9/32 -j CNI-0123")
	m.add(mounts, "40 22 0:40 / /var/lib/kubelet/pods/1/volumes/token rw - tmpfs tmpfs rw\n41 21 0:41 / /run/containerd/task/1/rootfs rw - overlay overlay rw")
	m.edit(usage, ` 5000 9000`, " 4000 9000")
	m.set("/proc/sys/net/ipv4/conf/veth1a2b3c4d/forwarding", "0\n")
	m.add("/proc/modules", "xt_statistic 16384 1 - Live 0x0")
}

// drift makes changes that break nothing, and boots another kernel.
func (m *machine) drift() {
	m.add(links, `10: br-office: <BROADCAST,MULTICAST> mtu 1500 qdisc noop state DOWN \    link/ether 6a:01:02:03:04:10`)
	m.add(addresses, `2: eth0    inet 10.0.0.9/24 scope global secondary eth0\       valid_lft forever preferred_lft forever`)
	m.add("/etc/hosts", "10.0.0.50 printer")
	m.add(mounts, "50 20 0:50 / /mnt/backup rw - nfs4 files:/backup rw")
	m.set("/proc/sys/kernel/osrelease", "6.12.9\n")
	m.edit(mounts, `/dev/sdb1`, "/dev/sdc1")
	m.edit(links, `04:05`, "04:55")
}
