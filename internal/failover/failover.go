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
	_, hasPeriod := config.LastArg(c.ControllerManager.ExtraArgs, gracePeriodFlag)
	switch {
	case c.Failover != config.FailoverFast:
		return Off
	case hasPeriod || !hasStackedEtcd(c):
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
func Follow(from, to *config.Cluster) {
	wantsFast := to.Failover == config.FailoverFast
	level := LevelOf(from)
	switch {
	case level == Off && !wantsFast:
		to.Failover = ""
	case level == Off:
		set(to, Kubelets)
	case wantsFast:
		set(to, Complete)
	case hasArg(from, controllerArgs()[0]):
		set(to, Kubelets)
	default:
		set(to, Off)
	}
}

// Hold takes back what Follow has done to the next configuration of a cluster at the level Kubelets.
func Hold(to *config.Cluster) { set(to, Kubelets) }

// Request returns what to apply to a cluster so that Follow makes the configuration to of it.
func Request(from, to *config.Cluster) *config.Cluster {
	request := *to
	if LevelOf(from) == Complete && LevelOf(to) == Kubelets {
		request.Failover = ""
	}
	return &request
}

// Strip takes out the settings that Add and Follow would add again.
func Strip(c *config.Cluster) {
	if c.Failover == config.FailoverFast {
		set(c, Off)
		c.Failover = config.FailoverFast
	}
}

// set adds and removes hactl's own values. The configuration may share its slices.
func set(c *config.Cluster, level Level) {
	args := slices.Clone(c.ControllerManager.ExtraArgs)
	for _, own := range controllerArgs() {
		_, given := config.LastArg(args, own.Name)
		switch wanted := level == Complete && hasStackedEtcd(c); {
		case wanted && !given:
			args = append(args, own)
		case !wanted:
			args = slices.DeleteFunc(args, func(a config.Arg) bool { return a == own })
		}
	}
	if len(args) == 0 {
		args = nil
	}
	c.ControllerManager.ExtraArgs = args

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

func hasArg(c *config.Cluster, want config.Arg) bool {
	have, _ := config.LastArg(c.ControllerManager.ExtraArgs, want.Name)
	return have == want
}
