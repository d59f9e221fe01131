package cluster_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// The kinds of endpoint.
const (
	byKeepalived = "Keepalived on the control planes"
	byKubeVIP    = "kube-vip"
	byHosts      = "load balancer hosts"
	byEtcdHosts  = "load balancer hosts, with etcd hosts"
	byUser       = "a load balancer of the user's"
	byFirst      = "the address of cp-1"
)

var (
	endpointKinds = []string{byKeepalived, byKubeVIP, byHosts, byEtcdHosts, byUser, byFirst}
	mishapKinds   = []string{"cut", "holders", "dead member", "split", "slow", "dead host", "dead member and slow"}
)

// mishap is a cluster on a bad day. Its methods that judge are the test's own model of etcd and of the
// endpoint: they read only the simulated machines.
type mishap struct {
	*site
	file     description
	endpoint string
	story    []string
	// majority are the members that still have the cluster's own data after a split.
	majority []string
}

func (m *mishap) fail(format string, args ...any) {
	m.Helper()
	m.Fatalf("%s\n\n%s\n\n%s", fmt.Sprintf(format, args...), strings.Join(m.story, "\n\n"), m.file)
}

func (m *mishap) create(endpoint string) {
	m.endpoint = endpoint
	m.in.SkipCheck = true
	m.in.NoSnapshot = true
	d := description{name: "production", version: "v1.37.1", endpoint: "10.0.0.100:6443"}
	d.add("cp", "control-plane", "10.0.0.1", 3)
	switch endpoint {
	case byKeepalived:
		d.endpoint = "10.0.0.100:8443"
		d.ownBalancers = true
	case byKubeVIP:
		m.writeLocal("kube-vip.yaml", clustertest.KubeVIPManifest("10.0.0.100"))
		d.settings = "files: [" + kubeVIPEntry + "]\n"
	case byEtcdHosts:
		d.add("etcd", "etcd", "10.0.0.3", 3)
		fallthrough
	case byHosts:
		d.add("lb", "load-balancer", "10.0.0.9", 2)
	case byFirst:
		d.endpoint = "10.0.0.11:6443"
	}
	m.file = d
	m.site.file = d.String()
	m.apply().exits(0)
	m.Data = "the latest data"
}

// happen makes things go wrong around a host that stays well, and returns that host.
func (m *mishap) happen(kind string, random *rand.Rand) (well string) {
	members := slices.Sorted(maps.Keys(m.Members))
	random.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	first, second := m.Machines[members[1]], m.Machines[members[2]]
	m.story = append(m.story, fmt.Sprintf("%s; %s, at %s and %s", m.endpoint, kind, members[1], members[2]))
	switch kind {
	case "cut":
		first.CutFrom = second.Hostname
	case "dead member":
		first.MemberDown = true
	case "dead host":
		first.Off = true
	case "slow":
		first.MemberSlow = true
	case "dead member and slow":
		first.MemberDown = true
		second.MemberSlow = true
	case "split":
		m.RestoreByHand(first.Hostname)
		m.majority = []string{members[0], members[2]}
	case "two dead hosts":
		first.Off = true
		second.Off = true
	case "dead endpoint":
		for name, h := range m.Machines {
			h.KubeVIPExits = true
			h.Off = strings.HasPrefix(name, "lb-") || m.endpoint == byFirst && name == "cp-1"
			h.LoadBalancer.Running = h.LoadBalancer.Running && h.Off
		}
	case "holders":
		if m.Machines["lb-1"] != nil {
			m.Machines["lb-2"].LoadBalancer.Running = false
			return "lb-1"
		}
		for _, h := range []*clustertest.Machine{first, second} {
			h.LoadBalancer.Running = false
			h.KubeVIPExits = true
		}
	}
	return members[0]
}

// absence is what a command takes away.
type absence struct {
	host                      string
	member, balancer, forever bool
}

func (m *mishap) hasMember(name string, a absence) bool {
	h := m.Machines[name]
	hasOurData := m.Members[name] && m.DataOf(name) == m.Data
	return hasOurData && !h.Off && !h.MemberDown && (name != a.host || !a.member)
}

// hasQuorum tries each member as the leader.
func (m *mishap) hasQuorum(a absence) bool {
	voters := len(m.Members)
	if a.forever && m.Members[a.host] {
		voters--
	}
	for leader := range m.Members {
		votes := 0
		for name := range m.Members {
			isCut := m.Machines[name].CutFrom == leader || m.Machines[leader].CutFrom == name
			if m.hasMember(leader, a) && m.hasMember(name, a) && !isCut {
				votes++
			}
		}
		if 2*votes > voters {
			return true
		}
	}
	return false
}

func (m *mishap) apiWorks(a absence) bool {
	var servers []string
	hasBalancer := false
	for name, h := range m.Machines {
		hasData := m.endpoint == byEtcdHosts || m.hasMember(name, a)
		if h.Role == nodeinfo.ControlPlane && !h.Off && hasData && name != a.host {
			servers = append(servers, name)
		}
		hasBalancer = hasBalancer || h.LoadBalancer.Running && !h.Off && (name != a.host || !a.balancer)
	}
	if !m.hasQuorum(a) || len(servers) == 0 {
		return false
	}
	switch m.endpoint {
	case byUser:
		return true
	case byFirst:
		return slices.Contains(servers, "cp-1")
	case byKubeVIP:
		return slices.ContainsFunc(servers, func(name string) bool { return !m.Machines[name].KubeVIPExits })
	}
	return hasBalancer
}

func (m *mishap) harms(a absence) bool { return m.apiWorks(absence{}) && !m.apiWorks(a) }

// absenceOf returns what a command that is about to run takes away.
func (m *mishap) absenceOf(h *clustertest.Machine, command string) (a absence, takes bool) {
	words := strings.Fields(command)
	begins := func(prefix string) bool { return strings.HasPrefix(command, "hactl "+prefix) }
	switch {
	case slices.Contains(words, "--dry-run"):
		return a, false
	case begins("node reboot"), begins("node stop"):
		return absence{host: h.Hostname, member: true, balancer: true}, true
	case begins("reset"):
		return absence{host: h.Hostname, member: true, balancer: true, forever: true}, true
	case begins("node remove"), begins("etcd remove"):
		return absence{host: words[3], member: true, balancer: true, forever: true}, true
	case begins("node refresh"), begins("apply"):
		// Clients of a host's own address wait for its restart, as the plan says.
		return absence{host: h.Hostname}, m.endpoint != byFirst
	}
	return a, false
}

// watch notes each command that stops an API which works, or that gives up the majority's data.
func (m *mishap) watch(harm *string) {
	m.Before = func(h *clustertest.Machine, command string) error {
		a, takes := m.absenceOf(h, command)
		if takes && m.harms(a) && !m.in.AllowOutage {
			*harm = h.Hostname + ": " + command + " stops the API"
		}
		if m.breaksPromise(h, command) {
			*harm = h.Hostname + ": " + command + " stops an API that was to stay available"
		}
		if takes && a.forever && slices.Contains(m.majority, a.host) && m.isSplit() {
			*harm = h.Hostname + ": " + command + " gives up a member of the majority"
		}
		return nil
	}
}

func (m *mishap) isSplit() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(m.Machines)), func(name string) bool {
		return strings.HasPrefix(m.DataOf(name), "restored")
	})
}

// run runs a cluster command, and fails if it does harm.
func (m *mishap) run(command string, lost []string) outcome {
	m.Helper()
	var harm string
	m.watch(&harm)
	m.site.file = m.file.String()
	m.in.Lost = lost
	worked, wasSplit := m.apiWorks(absence{}), m.isSplit()
	var o outcome
	switch command {
	case "status":
		o = m.diagnose()
	case "repair":
		o = m.repair()
	case "recover":
		o = m.recover(cluster.Snapshot{})
	case "reboot":
		o = m.reboot(cluster.RebootOptions{IfNeeded: true})
	case "reconfigure":
		m.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}")
		fallthrough
	default:
		o = m.apply()
	}
	m.story = append(m.story, fmt.Sprintf("%s, lost %q: exit code %d\n%s%s", command, lost, o.code, o.text, strings.Join(m.Changes, "\n")))
	if harm != "" {
		m.fail("%s", harm)
	}
	if m.Data != "the latest data" {
		m.fail("the cluster has %q", m.Data)
	}
	if command == "status" {
		m.judgeStatus(o.text)
	} else if len(m.promised) > 0 && !wasSplit {
		m.judgePlan(m.promised[0], worked)
	}
	return o
}

var (
	advisedCluster = regexp.MustCompile(`hactl cluster (status|repair|recover|apply)(?: --lost (\S+))?(?:$|[\n,; ])`)
	advisedLink    = regexp.MustCompile(`2380, between (\S+) and (\S+),`)
	advisedReturn  = regexp.MustCompile(`bring (?:back|those back|\S+ back)`)
)

// followCommands runs each command that a text advises, and then each one that those advise.
func (m *mishap) followCommands(text string, done map[string]bool) {
	for _, match := range advisedCluster.FindAllStringSubmatch(text, -1) {
		if key := match[1] + match[2]; !done[key] {
			done[key] = true
			m.followCommands(m.run(match[1], strings.FieldsFunc(match[2], func(r rune) bool { return r == ',' })).text, done)
		}
	}
}

// mend does by hand what a refusal asks for, and reports whether that was anything.
func (m *mishap) mend(text string) (mended bool) {
	link := advisedLink.FindStringSubmatch(text)
	for name, h := range m.Machines {
		if link != nil && slices.Contains(link[1:], name) && h.CutFrom != "" {
			h.CutFrom = ""
			mended = true
		}
		isBroken := h.MemberDown || h.KubeVIPExits || h.LoadBalancer.Installed && !h.LoadBalancer.Running
		if isBroken && advisedReturn.MatchString(text) && strings.Contains(text, name) {
			h.MemberDown = false
			h.KubeVIPExits = false
			h.LoadBalancer.Running = h.LoadBalancer.Installed
			mended = true
		}
	}
	return mended
}

// play runs one command against the host that is well, and then the fixes that it prints.
func (m *mishap) play(command, host string) {
	a := absence{host: host, member: true, balancer: true}
	switch command {
	case "reboot":
		m.Machines[host].RebootRequired = true
	case "remove":
		m.file.find(host).absent = true
		a.forever = true
	}
	hasDeadHost := slices.ContainsFunc(slices.Collect(maps.Values(m.Machines)), func(h *clustertest.Machine) bool { return h.Off })
	isSafe := m.apiWorks(a) && !m.isSplit()
	o := m.run(command, nil)
	stopsHost := command == "reboot" || command == "remove"
	switch {
	case o.code == faults.CodeUnsafe && stopsHost && len(m.Changes) > 0:
		m.fail("a refusal has changed something")
	case o.code == faults.CodeUnsafe && stopsHost && isSafe && !hasDeadHost:
		m.fail("a safe command is refused")
	case o.code == faults.CodeUnsafe && command == "reboot" && !m.isSplit() && !hasDeadHost && !strings.Contains(o.text, "--allow-outage"):
		m.fail("the refusal names no flag")
	case command == "status" && strings.Contains(o.text, "1 may fail") && m.harms(a):
		m.fail("status says that a host may fail")
	}
	m.followCommands(o.text, map[string]bool{})
	if o.code == faults.CodeUnsafe && stopsHost && m.mend(o.text) && m.apiWorks(a) && m.run(command, nil).code == faults.CodeUnsafe {
		m.fail("the fix does not help")
	}
}

var hostOrders = [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}

// reorder gives the control planes and the etcd hosts one of their six orders.
func (d *description) reorder(order [3]int) {
	hosts := slices.Clone(d.hosts)
	for _, role := range []string{"control-plane", "etcd"} {
		if first := slices.IndexFunc(hosts, func(h entry) bool { return h.role == role }); first >= 0 {
			for to, from := range order {
				d.hosts[first+to] = hosts[first+from]
			}
		}
	}
}

// The seeds go through each pair of an endpoint and a mishap, and draw the hosts. Under -short, each command
// gets one order of the hosts, and otherwise all six.
func TestNoCommandAndNoFixStopsAnAPIThatWorks(t *testing.T) {
	for seed := range len(endpointKinds) * len(mishapKinds) {
		for i, command := range []string{"reboot", "remove", "reconfigure", "status", "repair", "recover"} {
			for n, order := range hostOrders {
				if testing.Short() && (n != (seed+i)%len(hostOrders) || (seed+i)%2 == 1 && i > 1) {
					continue
				}
				t.Run(fmt.Sprint(seed, "/", command, "/", n), func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) {
						defer time.Sleep(time.Hour)
						m := &mishap{site: &site{TB: t, World: clustertest.NewWorld(), dir: t.TempDir()}}
						m.create(endpointKinds[seed%len(endpointKinds)])
						host := m.happen(mishapKinds[seed%len(mishapKinds)], rand.New(rand.NewPCG(uint64(seed), 0)))
						m.file.reorder(order)
						m.play(command, host)
					})
				})
			}
		}
	}
}
