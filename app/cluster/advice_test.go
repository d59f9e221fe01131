package cluster_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// maxAdvice is how often a user follows advice before giving up.
const maxAdvice = 20

// user knows what has really happened to the hosts, and does only what hactl prints.
type user struct {
	*scenario
	next   string // command
	manual bool   // the advice has named a procedure
}

// followAdvice runs a command, and then whatever the output asks for, until apply has left a
// healthy cluster or the output names a procedure in the documentation.
func (c *scenario) followAdvice(command string) {
	u, seen := &user{scenario: c, next: command}, map[string]bool{}
	for range maxAdvice {
		command = u.next
		r := c.run(command)
		for i, what := range r.harm {
			c.fail(fmt.Sprintf("%s: %s", i, what))
		}
		if command == "reset" && len(c.Changes) > 0 {
			return
		}
		if len(c.Changes) > 0 {
			clear(seen)
		}
		if r.code == 0 {
			if command == "apply" {
				c.checkHealthy()
				return
			}
			u.next, c.in.Lost = "apply", nil
			continue
		}
		if !slices.ContainsFunc(r.advice, u.follows) {
			c.fail("no advice can be followed")
		}
		if u.manual {
			return
		}
		state := fmt.Sprint(u.next, c.file, c.in.Options, c.in.AllowDowngrade, r.text)
		if seen[state] {
			c.fail("the advice leads in a circle")
		}
		seen[state] = true
	}
	c.fail("the advice does not end")
}

// checkHealthy lets hosts come back that apply had no reason to ask for.
func (c *scenario) checkHealthy() {
	for _, m := range c.Machines {
		c.repair(m)
	}
	if c.MayFail() < 0 || !c.Leads(c.Endpoint()) {
		c.fail("apply has succeeded, but the cluster does not work")
	}
	for _, h := range c.file.hosts {
		_, isNode := c.Nodes[h.name]
		if m := c.at(h.address); (h.role == "worker" || h.role == "control-plane") && (isNode == h.absent || isNode && (m.Off || !c.Leads(m.Kubelet.Server))) {
			c.fail("apply has succeeded, but " + h.name + " is not as the file says")
		}
	}
}

// repair reports whether a host had a failure that a person can mend.
func (c *scenario) repair(m *clustertest.Machine) bool {
	if m == nil || c.gone[m.Addresses[0]] {
		return false
	}
	broken := m.Off || m.LoginError != nil || m.DiskFull || m.MemberDown
	m.Off, m.LoginError, m.DiskFull, m.MemberDown = false, nil, false, false
	return broken
}

func (u *user) machine(name string) *clustertest.Machine {
	if h := u.file.find(name); h != nil {
		return u.at(h.address)
	}
	return nil
}

func (u *user) repairAll(has func(*clustertest.Machine) bool) (repaired bool) {
	for _, m := range u.Machines {
		repaired = has(m) && u.repair(m) || repaired
	}
	return repaired
}

// areLost reports whether the cluster has to do without what the hosts had.
func (u *user) areLost(names string) bool {
	return !slices.ContainsFunc(strings.Split(names, ","), func(name string) bool {
		m := u.machine(name)
		return m == nil || !u.gone[m.Addresses[0]] && !u.hostile[m.Addresses[0]] && m.Role != nodeinfo.None
	})
}

// lose adds names to --lost, and reports whether that or the command is new.
func (u *user) lose(command, names string) bool {
	if !u.areLost(names) {
		return false
	}
	u.next, u.in.Lost = command, slices.Compact(slices.Sorted(slices.Values(append(strings.Split(names, ","), u.in.Lost...))))
	return true
}

func (u *user) follows(advice string) bool {
	for _, r := range reactions {
		if m := r.pattern.FindStringSubmatch(advice); m != nil && r.do(u, m) {
			u.tell("followed: %s", advice)
			return true
		}
	}
	return false
}

type reaction struct {
	pattern *regexp.Regexp
	// do reports whether the advice applies.
	do func(u *user, match []string) bool
}

func on(pattern string, do func(*user, []string) bool) reaction {
	return reaction{regexp.MustCompile(pattern), do}
}

func always(do func(*user, []string)) func(*user, []string) bool {
	return func(u *user, m []string) bool {
		do(u, m)
		return true
	}
}

var reactions []reaction

func init() { // one of them follows further advice, so the list refers to itself
	reactions = slices.Concat(hostReactions, fileReactions, commandReactions, []reaction{
		on(`see what is wrong: hactl (cluster )?status`, (*user).readStatus),
	})
}

var hostReactions = []reaction{
	on(`with a token: hactl cluster apply --lost (\S+)`, func(u *user, m []string) bool { return u.lose("apply", m[1]) }),
	on(`if it was reinstalled: hactl cluster repair`, func(u *user, _ []string) bool {
		o := u.saw(cluster.Repair(u.Context(), u.input(), false))
		u.tell("repair: %s", o.text)
		return len(u.Changes) > 0 || slices.ContainsFunc(strings.Split(o.text, "\n"), u.follows)
	}),
	on(`bring (\S+) back`, func(u *user, m []string) bool {
		if m[1] == "them" {
			return u.repairAll(func(m *clustertest.Machine) bool { return m.Off })
		}
		return u.repair(u.machine(m[1]))
	}),
	on(`ssh-keygen -R`, func(u *user, _ []string) bool {
		return u.repairAll(func(m *clustertest.Machine) bool { return m.LoginError != nil })
	}),
	on(`has room`, func(u *user, _ []string) bool {
		return u.repairAll(func(m *clustertest.Machine) bool { return m.DiskFull })
	}),
	on(`(docs/[\w-]+\.md)(#[\w-]+)?`, always(func(u *user, m []string) {
		page, err := os.ReadFile("../../" + m[1])
		if heading := strings.ReplaceAll(m[2], "-", " "); err != nil || !strings.Contains(strings.ToLower(string(page)), strings.Replace(heading, "#", "# ", 1)) {
			u.fail("there is no such procedure: " + m[0])
		}
		u.manual = true
	})),
}

var fileReactions = []reaction{
	on(`set clusterName: (\S+)`, always(func(u *user, m []string) { u.file.name, u.strange = m[1], false })),
	on(`(?:set|keep) controlPlaneEndpoint: (\S+)`, always(func(u *user, m []string) { u.file.endpoint = m[1] })),
	on(`set controlPlaneEndpoint to an address that works without cp-1`, func(u *user, _ []string) bool {
		h := u.file.find("cp-2")
		if h == nil || h.absent || u.gone[h.address] || u.file.has("load-balancer") || u.file.endpoint == h.address+":6443" {
			return false
		}
		u.file.endpoint = h.address + ":6443"
		return true
	}),
	on(`remove absent: true from (\S+)`, always(func(u *user, m []string) { u.file.find(m[1]).absent = false })),
	on(`give the host at (\S+) (name|role|address): (\S+)`, always(func(u *user, m []string) {
		i := slices.IndexFunc(u.file.hosts, func(h entry) bool { return h.address == m[1] })
		h := &u.file.hosts[i]
		field := func(h *entry) *string {
			return map[string]*string{"name": &h.name, "role": &h.role, "address": &h.address}[m[2]]
		}
		for i := range u.file.hosts { // the advice for the other host is the same
			if other := field(&u.file.hosts[i]); m[2] != "role" && *other == m[3] {
				*other = *field(h)
			}
		}
		*field(h) = m[3]
	})),
	on(`exchange the addresses of (\S+) and (\S+),`, always(func(u *user, m []string) {
		a, b := u.file.find(m[1]), u.file.find(m[2])
		a.address, b.address = b.address, a.address
	})),
	on(`remove (\S+) from the file`, always(func(u *user, m []string) {
		u.file.drop(func(h entry) bool { return h.name == m[1] })
		u.in.Lost = slices.DeleteFunc(u.in.Lost, func(name string) bool { return name == m[1] })
	})),
	on(`remove the wrong hosts from the file`, always(func(u *user, _ []string) {
		u.file.drop(func(h entry) bool { return strings.HasPrefix(h.name, "their-") })
	})),
	on(`add a new one to the file|add a host with role: control-plane`, always(func(u *user, _ []string) {
		u.file.add("spare-cp", "control-plane", "10.0.0.6", 1)
	})),
}

var commandReactions = []reaction{
	on(`set absent: true for (\S+) and run: hactl cluster apply --lost`, func(u *user, m []string) bool {
		if !u.lose("apply", m[1]) {
			return false
		}
		for name := range strings.SplitSeq(m[1], ",") {
			u.file.find(name).absent = true
		}
		return true
	}),
	on(`gone for good: hactl cluster (recover) --lost (\S+)|hosts: hactl cluster (apply) --lost (\S+)`,
		func(u *user, m []string) bool { return u.lose(m[1]+m[3], m[2]+m[4]) }),
	on(`(?:reinstalled|stays off, and add): --lost (\S+)`, func(u *user, m []string) bool { return u.lose(u.next, m[1]) }),
	on(`control planes are gone for good: hactl cluster recover$`, func(u *user, _ []string) bool {
		u.next = "recover"
		return true
	}),
	on(`--snapshot FILE`, always(func(u *user, _ []string) { u.next = "recover --snapshot" })),
	on(`: hactl cluster apply$`, always(func(u *user, _ []string) { u.next = "apply" })),
	on(`add them to the file`, always(func(u *user, _ []string) {
		for _, h := range u.original {
			if u.file.find(h.name) == nil && u.Nodes[h.name] != nil {
				u.file.hosts = append(u.file.hosts, h)
			}
		}
	})),
	on(`--allow-downgrade`, always(func(u *user, _ []string) { u.in.AllowDowngrade = true })),
	on(`--allow-outage`, always(func(u *user, _ []string) { u.in.AllowOutage = true })),
}

// readStatus mends the etcd members that the status names, or follows its advice for a host.
func (u *user) readStatus([]string) bool {
	r, err := cluster.Status(u.Context(), u.input())
	if err != nil {
		return false
	}
	if r.Cluster != nil {
		for _, member := range r.Cluster.Etcd.Members {
			if member.Error != "" && u.repair(u.Machines[member.Name]) {
				return true
			}
		}
	}
	quorum := u.MayFail() >= 0
	return slices.ContainsFunc(r.Hosts, func(h *cluster.HostStatus) bool {
		return slices.ContainsFunc(h.Fix, func(fix string) bool { return (quorum || !strings.Contains(fix, "apply")) && u.follows(fix) })
	})
}
