package lifetest

import (
	"math/rand/v2"
	"slices"
)

// Action is how a step is done.
type Action int

// The actions.
const (
	// Apply applies the file. The step's victims lose their power first, and are named as lost.
	Apply Action = iota
	Renew
	RotateCAs
	Reboot
	// Repair damages the victim first.
	Repair
	// Recover follows the loss of the victims, which are all members of etcd but one.
	Recover
	// Restore follows the loss of the victims, which are all control planes.
	Restore
	// Import applies an imported file, which must change nothing.
	Import
)

// The operations that drivers tell apart.
const (
	Upgrade          = "upgrade"
	ChangeFlag       = "change-flag"
	ChangeSoftware   = "change-software"
	SwitchEncryption = "switch-encryption"
	SwitchProfile    = "switch-profile"
	MoveEndpoint     = "move-endpoint"
	MoveEtcd         = "move-etcd"
	Renumber         = "renumber"
	WidenPods        = "widen-pods"
)

// Step is one operation of a life.
type Step struct {
	Operation string
	Action    Action
	// Cluster is the file of the step, in which the hosts that leave are absent.
	Cluster Cluster
	Victims []string
	// KillAt says how early hactl is killed before the command is repeated, from 1 to 12, or is 0.
	KillAt int
	// Variant chooses among a driver's ways to do the step.
	Variant int
}

// operation is something that a user does. A nil possible means always.
type operation struct {
	name     string
	action   Action
	possible func(Cluster) bool
	plan     func(*Step, *rand.Rand)
}

func edit(name string, possible func(Cluster) bool, change func(*Cluster)) operation {
	return operation{name, Apply, possible, func(s *Step, _ *rand.Rand) { change(&s.Cluster) }}
}

func pick(random *rand.Rand, names []string) string { return names[random.IntN(len(names))] }

// hostOperations returns what can happen to the hosts of a role.
func hostOperations(role Role) []operation {
	count := func(c Cluster) int { return len(c.Named(role)) }
	present := func(c Cluster) bool { return count(c) > 0 }
	retireOne := func(s *Step, random *rand.Rand) string {
		name := pick(random, slices.DeleteFunc(s.Cluster.Named(role), func(name string) bool { return name == VolumeHost }))
		s.Cluster.retire(name)
		return name
	}
	return []operation{
		edit("add-"+string(role), func(c Cluster) bool { return count(c) == roles[role].usual }, func(c *Cluster) { c.add(role) }),
		{"remove-" + string(role), Apply, func(c Cluster) bool { return count(c) > roles[role].usual }, func(s *Step, random *rand.Rand) {
			retireOne(s, random)
		}},
		{"replace-" + string(role), Apply, present, func(s *Step, random *rand.Rand) {
			retireOne(s, random)
			s.Cluster.add(role)
		}},
		{"lose-" + string(role), Apply, present, func(s *Step, random *rand.Rand) {
			s.Victims = []string{retireOne(s, random)}
			s.Cluster.add(role)
		}},
	}
}

func operations() []operation {
	nothing := func(*Step, *rand.Rand) {}
	others := []operation{
		edit(ChangeFlag, nil, func(c *Cluster) { c.Flag++ }),
		edit("change-sysctl", nil, func(c *Cluster) { c.Sysctl++ }),
		edit("change-chart", nil, func(c *Cluster) { c.Chart++ }),
		edit(ChangeSoftware, nil, func(c *Cluster) { c.Software++ }),
		edit(Upgrade, func(c Cluster) bool { return c.Upgrades == 0 }, func(c *Cluster) { c.Upgrades++ }),
		edit(SwitchEncryption, func(c Cluster) bool { return !c.Hardened }, func(c *Cluster) { c.Encrypted = !c.Encrypted }),
		edit(SwitchProfile, nil, func(c *Cluster) { c.Hardened, c.Encrypted = !c.Hardened, true }),
		edit("switch-snapshots", nil, func(c *Cluster) { c.Snapshots = !c.Snapshots }),
		edit(MoveEndpoint, nil, func(c *Cluster) { c.Endpoint++ }),
		edit(MoveEtcd, nil, func(c *Cluster) {
			if c.Stacked() {
				c.addUsual(Etcd)
			} else {
				c.retire(c.Named(Etcd)...)
			}
		}),
		edit(WidenPods, func(c Cluster) bool { return c.PodRange < 2 }, func(c *Cluster) { c.PodRange++ }),
		{Renumber, Apply, nil, func(s *Step, random *rand.Rand) {
			h := &s.Cluster.Hosts[random.IntN(len(s.Cluster.Hosts))]
			h.Moved = !h.Moved
		}},
		{"import", Import, nil, nothing},
		{"renew", Renew, nil, nothing},
		{"rotate-cas", RotateCAs, nil, nothing},
		{"reboot", Reboot, nil, nothing},
		{"repair", Repair, nil, func(s *Step, random *rand.Rand) {
			s.Victims = []string{pick(random, s.Cluster.Named(ControlPlane, Worker, Etcd, LoadBalancer))}
		}},
		{"lose-quorum", Recover, nil, func(s *Step, random *rand.Rand) {
			members := s.Cluster.Named(s.Cluster.MemberRole())
			survivor := pick(random, members)
			s.Victims = slices.DeleteFunc(members, func(name string) bool { return name == survivor })
		}},
		{"restore", Restore, Cluster.Stacked, func(s *Step, _ *rand.Rand) { s.Victims = s.Cluster.Named(ControlPlane) }},
	}
	return slices.Concat(hostOperations(Worker), hostOperations(ControlPlane), hostOperations(Etcd), hostOperations(LoadBalancer), others)
}

// allowed returns the operations that are possible in a cluster.
func allowed(c Cluster) []operation {
	return slices.DeleteFunc(operations(), func(o operation) bool { return o.possible != nil && !o.possible(c) })
}
