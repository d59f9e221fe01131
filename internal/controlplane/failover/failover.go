// Package failover turns config.FailoverFast into ordinary settings of a cluster. They are stored like the
// user's own, so kubeadm's joins and upgrades keep them.
//
// A short grace period is only safe while all kubelets report often and give up dead connections early. So a
// running cluster changes by one Level in each rollout.
package failover

import (
	"slices"
	"time"

	"github.com/hactl/hactl/config"
)

const (
	gracePeriodFlag   = "node-monitor-grace-period"
	monitorPeriodFlag = "node-monitor-period"

	gracePeriod   = 30 * time.Second
	monitorPeriod = 2 * time.Second
	// leaseSeconds makes a kubelet report every 5 s.
	leaseSeconds = 20
	// DefaultLeaseSeconds is the kubelet's own value.
	DefaultLeaseSeconds = 40
)

// DropIn is the kubelet's drop-in in a cluster with fast failover. Without it, client-go keeps a dead
// connection for 45 s (kubernetes/kubernetes#121793).
const DropIn = `# Written by hactl for failover: fast. To change it, add a drop-in: systemctl edit kubelet
[Service]
Environment=HTTP2_READ_IDLE_TIMEOUT_SECONDS=5 HTTP2_PING_TIMEOUT_SECONDS=5
`

// deadConnection is the sum of the timeouts in DropIn.
const deadConnection = 10 * time.Second

// Level says how much of fast failover a configuration has.
type Level int

const (
	// Off has the settings of Kubernetes.
	Off Level = iota
	// Kubelets has the settings of the kubelets, but not yet, or no longer, the short grace period.
	Kubelets
	// Complete has all that the cluster gets.
	Complete
)

// LevelOf returns the level of a configuration.
func LevelOf(c *config.Cluster) Level {
	switch {
	case c.Failover != config.FailoverFast:
		return Off
	case hasArg(c, gracePeriodFlag) || !hasStackedEtcd(c):
		return Complete
	}
	return Kubelets
}

// hasStackedEtcd reports whether each API server has its data on its own host. Otherwise it keeps a connection
// to a dead host for up to 40 s, during which healthy kubelets cannot report.
func hasStackedEtcd(c *config.Cluster) bool { return c.Etcd.External == nil && c.Datastore == nil }

func controllerArgs() []config.Arg {
	return []config.Arg{{Name: gracePeriodFlag, Value: gracePeriod.String()}, {Name: monitorPeriodFlag, Value: monitorPeriod.String()}}
}

// Add gives a new cluster with fast failover all settings for which it has no values of its own.
func Add(c *config.Cluster) {
	switch c.Failover {
	case config.FailoverFast:
		set(c, Complete)
	case config.FailoverDefault:
		c.Failover = ""
	}
}

// Follow adjusts to, the next configuration of a running cluster, so that it is one level nearer to what it asks for.
// Values of the user's that it cannot tell from hactl's come back in the rollout after the last level.
func Follow(from, to *config.Cluster) {
	wantsFast := to.Failover == config.FailoverFast
	level := LevelOf(from)
	// Only a period that a cluster gains or loses has to wait for its turn.
	keepsUsersPeriod := level == Off && periodOf(from) == periodOf(to)
	switch {
	case level == Off && !wantsFast:
		to.Failover = ""
		return
	case level != Off && wantsFast && hasStackedEtcd(from) && hasStackedEtcd(to):
		set(to, Complete)
		return
	case hasStackedEtcd(from) && !keepsUsersPeriod:
		removeOwnArgs(to)
	}
	hasOwnPeriod := hasStackedEtcd(from) && hasBothFlags(from) && periodOf(from) == gracePeriod.String()
	if wantsFast || hasOwnPeriod && periodOf(to) == "" {
		set(to, Kubelets)
	} else {
		set(to, Off)
	}
}

// Hold takes back what Follow has done to the next configuration of a cluster at the level Kubelets.
func Hold(to *config.Cluster) {
	removeOwnArgs(to)
	set(to, Kubelets)
}

// Request returns what to apply to a cluster so that Follow makes the configuration to of it.
func Request(from, to *config.Cluster) *config.Cluster {
	request := *to
	if hasStackedEtcd(from) && LevelOf(from) == Complete && LevelOf(to) == Kubelets {
		request.Failover = ""
	}
	return &request
}

// Strip takes out the settings that Add and Follow would add again.
func Strip(c *config.Cluster) {
	if c.Failover != config.FailoverFast {
		return
	}
	if hasStackedEtcd(c) {
		removeOwnArgs(c)
	}
	set(c, Off)
	c.Failover = config.FailoverFast
}

// hasBothFlags reports whether a configuration may have hactl's values, as a copy of a cluster's does. hactl leaves a
// cluster with both flags, so one that stands alone is the user's, whatever its value.
func hasBothFlags(c *config.Cluster) bool {
	return hasArg(c, gracePeriodFlag) && hasArg(c, monitorPeriodFlag)
}

// removeOwnArgs takes hactl's values out of a configuration, which may share its slices.
func removeOwnArgs(c *config.Cluster) {
	if !hasBothFlags(c) {
		return
	}
	var args []config.Arg
	for _, a := range c.ControllerManager.ExtraArgs {
		if !slices.Contains(controllerArgs(), a) {
			args = append(args, a)
		}
	}
	c.ControllerManager.ExtraArgs = args
}

// set adds the values that a level needs, and removes that of the kubelets for Off. The configuration may share its slices.
func set(c *config.Cluster, level Level) {
	for _, own := range controllerArgs() {
		if level == Complete && hasStackedEtcd(c) && !hasArg(c, own.Name) {
			c.ControllerManager.ExtraArgs = append(slices.Clip(c.ControllerManager.ExtraArgs), own)
		}
	}

	lease := &c.Kubelet.NodeLeaseDurationSeconds
	if level == Off {
		c.Failover = ""
		if *lease == leaseSeconds {
			*lease = 0
		}
		return
	}
	c.Failover = config.FailoverFast
	c.KubeletGiven = true // kubeadm regenerates a configuration that is marked as its default
	if *lease == 0 {
		*lease = leaseSeconds
	}
}

func hasArg(c *config.Cluster, name string) bool {
	_, has := config.LastArg(c.ControllerManager.ExtraArgs, name)
	return has
}

// periodOf returns the value of the flag for the grace period, "" without it.
func periodOf(c *config.Cluster) string {
	arg, _ := config.LastArg(c.ControllerManager.ExtraArgs, gracePeriodFlag)
	return arg.Value
}
