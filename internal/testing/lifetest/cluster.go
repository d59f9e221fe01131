// Package lifetest draws the life of a cluster: what its operator does to it over the years. The lab
// and the simulated hosts walk the same lives. It is for tests only.
package lifetest

import (
	"fmt"
	"slices"
)

// Role is that of a host, as the file spells it.
type Role string

// The roles.
const (
	ControlPlane Role = "control-plane"
	Worker       Role = "worker"
	Etcd         Role = "etcd"
	LoadBalancer Role = "load-balancer"
)

// roles has the prefix of each role's names in the lab, and its usual number of hosts. A cluster may
// have one more, and a site has one more than that, so machines are used again.
var roles = map[Role]struct {
	prefix string
	usual  int
}{ControlPlane: {"cp", 3}, Worker: {"worker", 2}, Etcd: {"etcd", 3}, LoadBalancer: {"lb", 2}}

// VolumeHost has the application's local volume, and never leaves.
const VolumeHost = "worker-1"

// Host is an entry of the file.
type Host struct {
	Name   string
	Role   Role
	Absent bool
	// Moved says that the machine has the second of its two addresses.
	Moved bool
}

// Cluster is what the file says. Each number counts the edits of one setting.
type Cluster struct {
	Hosts []Host

	Upgrades, Endpoint, Flag, Sysctl, Chart, Software, PodRange int
	Encrypted, Hardened, Snapshots                              bool
}

// Named returns the hosts that have one of these roles and stay.
func (c Cluster) Named(wanted ...Role) (names []string) {
	for _, h := range c.Hosts {
		if slices.Contains(wanted, h.Role) && !h.Absent {
			names = append(names, h.Name)
		}
	}
	return names
}

// Stacked reports whether etcd runs on the control planes.
func (c Cluster) Stacked() bool { return len(c.Named(Etcd)) == 0 }

// MemberRole is the role of the hosts on which etcd runs.
func (c Cluster) MemberRole() Role {
	if c.Stacked() {
		return ControlPlane
	}
	return Etcd
}

// Tidied returns a copy without the entries of the hosts that have left.
func (c Cluster) Tidied() Cluster {
	c.Hosts = slices.DeleteFunc(slices.Clone(c.Hosts), func(h Host) bool { return h.Absent })
	return c
}

// add lists the first machine of a role that is not in the file.
func (c *Cluster) add(role Role) {
	for number := 1; ; number++ {
		name := fmt.Sprint(roles[role].prefix, "-", number)
		if !slices.ContainsFunc(c.Hosts, func(h Host) bool { return h.Name == name }) {
			c.Hosts = append(c.Hosts, Host{Name: name, Role: role})
			return
		}
	}
}

func (c *Cluster) addUsual(role Role) {
	for range roles[role].usual {
		c.add(role)
	}
}

func (c *Cluster) retire(names ...string) {
	for i, h := range c.Hosts {
		c.Hosts[i].Absent = h.Absent || slices.Contains(names, h.Name)
	}
}
