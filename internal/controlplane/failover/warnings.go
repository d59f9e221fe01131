package failover

import (
	"cmp"
	"fmt"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
)

// retryPause is the longest pause of a kubelet between two attempts to renew its Lease.
const retryPause = 7 * time.Second

// Warnings says what a configuration with fast failover does not get, and which of the user's values do not fit.
func Warnings(c *config.Cluster) (list []string) {
	if c.Failover != config.FailoverFast {
		return nil
	}
	complete := *c
	set(&complete, Complete)
	defaultGracePeriod := release.NodeGracePeriod(c.Version)
	period := defaultGracePeriod
	if arg, given := config.LastArg(complete.ControllerManager.ExtraArgs, gracePeriodFlag); given {
		parsed, _ := time.ParseDuration(arg.Value) // the controller manager refuses any other text
		period = cmp.Or(parsed, period)
	}
	const silentServer = "an API server can be silent for 40 s when the host of its data is lost"
	switch {
	case hasStackedEtcd(c):
	case period < defaultGracePeriod:
		list = append(list, fmt.Sprintf("with a %s of %s, healthy Nodes can become NotReady, because %s; remove that argument",
			gracePeriodFlag, period, silentServer))
	default:
		list = append(list, "failover: fast keeps the default grace period of Nodes with external etcd or SQL, because "+silentServer)
	}
	renewal := time.Duration(complete.Kubelet.NodeLeaseDurationSeconds) * time.Second / 4
	if silence := renewal + deadConnection + retryPause; period <= silence {
		list = append(list, fmt.Sprintf("with a %s of %s, healthy Nodes can become NotReady: a kubelet with nodeLeaseDurationSeconds %d "+
			"can be silent for %s when its API server is lost; remove your values, or make the period longer",
			gracePeriodFlag, period, complete.Kubelet.NodeLeaseDurationSeconds, silence))
	}
	return list
}
