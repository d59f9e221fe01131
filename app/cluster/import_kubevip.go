package cluster

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// describeKubeVIP returns the warnings of an import about kube-vip. Own is that of the host which was asked, or nil.
func describeKubeVIP(status *health.Status, own *nodeinfo.KubeVIP) []string {
	if len(status.KubeVIP) == 0 {
		return nil
	}
	var states []string
	for _, n := range status.Nodes.Items {
		if i := slices.IndexFunc(status.KubeVIP, func(k nodeinfo.KubeVIP) bool { return k.Node == n.Name }); i >= 0 {
			states = append(states, n.Name+": "+status.KubeVIP[i].Summary())
		} else if n.ControlPlane() {
			states = append(states, n.Name+": missing")
		}
	}
	first := status.KubeVIP[0]
	warnings := []string{textfile.Foreign(kubevip.Name + " serves " + first.Address() + " (" + strings.Join(states, "; ") + ")")}
	if first.DaemonSet != "" { // new control planes get its pod
		return warnings
	}
	steps := advice.CarryKubeVIP(first.Node, "")
	if own != nil {
		steps = advice.CarryKubeVIP(textfile.Foreign(status.Node), own.Manifest)
	}
	return append(warnings, "the file lacks "+kubevip.Name+", which a new control plane needs\n"+strings.Join(steps, "\n"))
}
