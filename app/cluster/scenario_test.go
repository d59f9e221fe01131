package cluster_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// description is a cluster's file in a form that is easy to edit.
type description struct {
	name, version, endpoint string
	// ownBalancers lets the control planes hold the endpoint's address.
	ownBalancers bool
	settings     string // of the Hosts document
	hosts        []entry
}

type entry struct {
	name, address, role string
	absent              bool
}

func (d description) String() string {
	text := "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n" +
		fmt.Sprintf("clusterName: %s\nkubernetesVersion: %s\ncontrolPlaneEndpoint: %s\n", d.name, d.version, d.endpoint)
	if d.ownBalancers {
		address, _, _ := strings.Cut(d.endpoint, ":")
		text += "---\napiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nloadBalancer: {virtualIP: " + address + "/24}\n"
	}
	text += "---\napiVersion: hactl.io/v1alpha1\nkind: Hosts\npodNetwork: flannel\n" + d.settings + "hosts:\n"
	for _, h := range d.hosts {
		text += fmt.Sprintf("- {name: %s, address: %s, role: %s, absent: %t}\n", h.name, h.address, h.role, h.absent)
	}
	return text
}

// add adds hosts with names such as cp-1, at addresses that begin with the prefix.
func (d *description) add(name, role, prefix string, n int) {
	for i := 1; i <= n; i++ {
		d.hosts = append(d.hosts, entry{name: fmt.Sprint(name, "-", i), address: fmt.Sprint(prefix, i), role: role})
	}
}

func (d *description) drop(unwanted func(entry) bool) { d.hosts = slices.DeleteFunc(d.hosts, unwanted) }

func (d *description) find(name string) *entry {
	if i := slices.IndexFunc(d.hosts, func(h entry) bool { return h.name == name }); i >= 0 {
		return &d.hosts[i]
	}
	return nil
}

// has reports whether a host has a role, and is not absent.
func (d *description) has(role string) bool {
	return slices.ContainsFunc(d.hosts, func(h entry) bool { return h.role == role && !h.absent })
}

// scenario is a running cluster, a file that may be wrong, and hosts that may have failed.
type scenario struct {
	*site
	random *rand.Rand
	file   description
	story  []string
	// original are the hosts with which the cluster was created.
	original []entry

	// gone are the hosts that never come back, and hostile those in other hands; both by address.
	gone, hostile map[string]bool
	// strange says that the file was written for another cluster than that of its hosts.
	strange bool
}

func (c *scenario) tell(format string, args ...any) {
	c.story = append(c.story, fmt.Sprintf(format, args...))
}

// pick returns a host of the file with one of the roles, or with any.
func (c *scenario) pick(roles ...string) *entry {
	for _, i := range c.random.Perm(len(c.file.hosts)) {
		if len(roles) == 0 || slices.Contains(roles, c.file.hosts[i].role) {
			return &c.file.hosts[i]
		}
	}
	return &entry{}
}

// topology is how clients reach a cluster, and where its etcd runs.
type topology int

const (
	virtualAddress topology = iota
	firstAddress            // the endpoint is the address of cp-1
	firstName               // or a name for it
	balancerHosts
	etcdHosts // with load balancer hosts
)

var (
	everywhere = []topology{virtualAddress, firstAddress, firstName, balancerHosts, etcdHosts}
	balanced   = []topology{balancerHosts, etcdHosts}
)

func (c *scenario) create(t topology) {
	d, planes := description{name: "production", version: "v1.37.1", endpoint: "10.0.0.100:6443"}, 3
	switch t {
	case virtualAddress:
		d.endpoint, d.ownBalancers = "10.0.0.100:8443", true
	case firstAddress:
		d.endpoint, planes = "10.0.0.11:6443", 1+c.random.IntN(3)
	case firstName:
		d.endpoint, c.Names["api.example.com"] = "api.example.com:6443", "10.0.0.11"
	case balancerHosts:
		d.add("lb", "load-balancer", "10.0.0.9", 1+c.random.IntN(2))
	case etcdHosts:
		d.add("lb", "load-balancer", "10.0.0.9", 2)
		d.add("etcd", "etcd", "10.0.0.3", 3)
		planes = 1 + c.random.IntN(2)
	}
	d.add("cp", "control-plane", "10.0.0.1", planes)
	d.add("worker", "worker", "10.0.0.2", 2)
	c.file, c.site.file = d, d.String()
	c.apply().exits(0)
	c.tell("created:\n%s", d)
	time.Sleep(48 * time.Hour)
}

// borrow creates another cluster next door, and returns its hosts of a role.
func (c *scenario) borrow(role string) []entry {
	d := description{name: "neighbor", version: "v1.37.1", endpoint: "10.0.7.100:6443"}
	d.add("their-lb", "load-balancer", "10.0.7.9", 1)
	d.add("their-etcd", "etcd", "10.0.7.3", 1)
	d.add("their-cp", "control-plane", "10.0.7.1", 1)
	d.add("their-worker", "worker", "10.0.7.2", 1)
	if c.neighbor == nil {
		other := &site{TB: c.TB, World: clustertest.NewNeighbor(), file: d.String()}
		other.in.SkipCheck = true
		other.apply().exits(0)
		c.neighbor, other.Changes = other.World, nil
	}
	d.drop(func(h entry) bool { return h.role != role || c.file.find(h.name) != nil })
	return d.hosts
}

// edits are the ways in which a file goes wrong, or changes.
var edits = []struct {
	name string
	in   []topology
	do   func(*scenario)
}{
	{"none", everywhere, func(*scenario) {}},
	{"stale version", everywhere, func(c *scenario) { c.file.version = "v1.37.0" }},
	{"stale: a node is missing", everywhere, func(c *scenario) {
		name := c.pick("worker", "control-plane").name
		c.file.drop(func(h entry) bool { return h.name == name && name != "cp-1" })
	}},
	{"stale: control planes that are long gone", everywhere, func(c *scenario) {
		for i := 1; i <= 3 && c.file.find("old-3") == nil; i++ {
			c.Install(fmt.Sprint("old-", i), fmt.Sprint("10.0.0.5", i))
			c.Machines[fmt.Sprint("old-", i)].Off, c.gone[fmt.Sprint("10.0.0.5", i)] = true, true
			c.file.hosts = append(c.file.hosts, entry{name: fmt.Sprint("old-", i), address: fmt.Sprint("10.0.0.5", i), role: "control-plane"})
		}
	}},
	{"copied: another name", everywhere, func(c *scenario) { c.file.name, c.strange = "staging", true }},
	{"copied: a neighbor's node", everywhere, func(c *scenario) {
		c.file.hosts = append(c.file.hosts, c.borrow([]string{"worker", "control-plane"}[c.random.IntN(2)])...)
	}},
	{"copied: a neighbor's load balancer", balanced, func(c *scenario) {
		c.file.hosts = append(c.file.hosts, c.borrow("load-balancer")...)
	}},
	{"absent", everywhere, func(c *scenario) { c.markAbsent(c.pick()) }},
	{"absent: the first control plane", []topology{firstAddress, firstName}, func(c *scenario) { c.markAbsent(c.file.find("cp-1")) }},
	{"absent and lost: a member of etcd that runs, while another is down", []topology{etcdHosts}, func(c *scenario) {
		c.markAbsent(c.file.find("etcd-1"))
		c.Machines["etcd-2"].MemberDown, c.in.Lost = true, []string{"etcd-1"}
		c.hostile["10.0.0.31"] = true
	}},
	{"absent: all load balancers", balanced, func(c *scenario) { c.retireBalancers() }},
	{"new load balancers with a new endpoint", balanced, func(c *scenario) {
		if c.file.has("load-balancer") && c.file.find("new-lb-1") == nil {
			c.retireBalancers()
			c.file.endpoint, c.file.settings = "10.0.0.101:6443", c.file.settings+"keepalived: {routerID: 77}\n"
			c.file.add("new-lb", "load-balancer", "10.0.0.8", 2)
		}
	}},
	{"swapped", everywhere, func(c *scenario) {
		a, b := c.pick("worker", "control-plane"), c.pick("worker", "control-plane")
		a.address, b.address = b.address, a.address
	}},
	{"renamed", everywhere, func(c *scenario) { c.pick("worker", "control-plane").name += "x" }},
	{"a new worker", everywhere, func(c *scenario) {
		if c.file.find("new-1") == nil {
			c.file.add("new", "worker", "10.0.0.4", 1)
		}
	}},
	{"a key for all hosts", everywhere, func(c *scenario) {
		if !strings.Contains(c.file.settings, "files:") {
			c.file.settings += "files: [{from: " + c.writeLocal("ca.key", caKey) + ", to: /etc/kubernetes/pki/ca.key}]\n"
		}
	}},
}

const caKey = "the key of the CA"

// markAbsent keeps one host of each role but that of a load balancer.
func (c *scenario) markAbsent(h *entry) {
	if h != nil {
		h.absent = true
		h.absent = h.role == "load-balancer" || h.role == "worker" || c.file.has(h.role)
	}
}

func (c *scenario) retireBalancers() {
	for i, h := range c.file.hosts {
		c.file.hosts[i].absent = h.absent || h.role == "load-balancer"
	}
}

var errHostKey = faults.CodeUnsafe.Fault("the SSH host key has changed", errors.New("strict checking"), "remove its old key with ssh-keygen -R")

// failures are what happens to a host.
var failures = []struct {
	name string
	do   func(*scenario, *clustertest.Machine)
}{
	{"is off for now", func(_ *scenario, m *clustertest.Machine) { m.Off = true }},
	{"is gone", func(c *scenario, m *clustertest.Machine) { m.Off, c.gone[m.Addresses[0]] = true, true }},
	{"was reinstalled", func(c *scenario, m *clustertest.Machine) { c.wipe(m.Hostname) }},
	{"has another host key", func(_ *scenario, m *clustertest.Machine) { m.LoginError = errHostKey }},
	{"has a full disk", func(_ *scenario, m *clustertest.Machine) {
		m.DiskFull, m.Disk[nodeinfo.InstallPath] = true, "another build"
	}},
	{"has lost its etcd member", func(_ *scenario, m *clustertest.Machine) { m.MemberDown = true }},
	{"has a newer hactl", func(_ *scenario, m *clustertest.Machine) {
		m.Disk[nodeinfo.InstallPath], m.Hactl.Version = "a newer build", "v1.3.0"
	}},
	{"sees worker-2 ask for a token", func(c *scenario, _ *clustertest.Machine) {
		if m := c.Machines["worker-2"]; m.Role == nodeinfo.Worker {
			m.Unfinished, c.hostile[m.Addresses[0]] = true, true
		}
	}},
}

func newScenario(s *site, seed uint64) *scenario {
	c := &scenario{site: s, random: rand.New(rand.NewPCG(seed, 0)), gone: map[string]bool{}, hostile: map[string]bool{}}
	s.in.SkipCheck, s.in.NoSnapshot = true, true
	// Consecutive seeds begin with each edit in turn.
	first := edits[seed%uint64(len(edits))]
	t := first.in[c.random.IntN(len(first.in))]
	c.create(t)
	c.original = slices.Clone(c.file.hosts)
	for i := range 1 + c.random.IntN(2) {
		e := first
		if i > 0 {
			e = edits[c.random.IntN(len(edits))]
		}
		if slices.Contains(e.in, t) {
			c.tell("edit: %s", e.name)
			e.do(c)
		}
	}
	for range c.random.IntN(3) * min(int(seed)/len(edits), 1) { // and the first ones have no failure
		// Nothing in the file could say which machine a host is that has failed and is misdescribed, too.
		h, f := c.pick(), failures[c.random.IntN(len(failures))]
		if slices.Contains(c.original, entry{name: h.name, address: h.address, role: h.role}) && !c.Machines[h.name].Off {
			c.tell("failure: %s %s", h.name, f.name)
			f.do(c, c.Machines[h.name])
		}
	}
	return c
}
