package check

import (
	"context"
	"slices"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/forwarding"
)

// ForwardingFile has 0 on a machine that does not forward packets of IPv4. The bridge plugin sets it
// to 1 for each new pod, so it must be read before the test pods start.
const ForwardingFile = "/proc/sys/net/ipv4/ip_forward"

// readForwarding notes the state of this node before its test pod changes it.
func (s *starter) readForwarding(ctx context.Context) {
	if s.Node == "" || s.Host == nil {
		return
	}
	off, _ := forwarding.IsOff(ctx, s.Host, forwarding.IPv4)
	if off {
		s.Setup.NotForwarding = []string{s.Node}
	}
}

// addForwarding reports the nodes on which only the check's own pod has made the traffic pass.
func (r *Result) addForwarding(s Setup) {
	var nodes []string
	for _, pod := range s.Pods {
		blamed := slices.ContainsFunc(r.causes, func(c Cause) bool { return c.Node == pod.Node && c.Thing == forwarding.IPv4 })
		needed := slices.Contains(forwarding.Needed(pod.Addresses...), forwarding.IPv4)
		if slices.Contains(s.NotForwarding, pod.Node) && needed && !blamed {
			nodes = append(nodes, pod.Node)
		}
	}
	if len(nodes) == 0 {
		return
	}
	r.Works, r.Problems = false, append(r.Problems, Problem{Kind: PodToPod, State: Broken, Nodes: nodes, Finding: faults.Finding{
		What: "no packets were forwarded on " + listNodes(nodes) + " when the check began",
		Why:  "net.ipv4.ip_forward was 0; the test pod has turned it on, which lasts until the settings are loaded again",
	}.With(onNodes(faults.Here.Run("find and disable what turns it off, on that node", "hactl node repair"), nodes))})
}

func noForwarding(key string) string { return "it does not forward packets: " + key + " is 0" }
