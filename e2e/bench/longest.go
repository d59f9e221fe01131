package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// longest writes where hactl spends most time with each setting, and what it waits for there.
func (r record) longest(b *strings.Builder) {
	fmt.Fprintf(b, "\n## What hactl waits for\n\nThese phases of hactl take a second or more (medians):\n\n| load balancer | processors | joins | init | a control plane joins | a worker joins |\n|---|---|---|---|---|---|\n")
	for _, s := range r.Series {
		place := s.place()
		for _, how := range []mode{serial, atOnce} {
			fmt.Fprintf(b, "| %s | %s | %s |", balancers[place%len(balancers)].title, speeds[place/len(balancers)].title, how)
			for _, which := range []func(command) bool{isInit, isPlane, named("worker-1")} {
				fmt.Fprintf(b, " %s |", longestPhases(s.phaseMedians(hactl, how, which)))
			}
			fmt.Fprintln(b)
		}
	}
	b.WriteString(waits)
}

// longestPhases returns those that take a second or more, the longest first.
func longestPhases(list []phaseMedian) string {
	slices.SortStableFunc(list, func(x, y phaseMedian) int { return cmp.Compare(y.seconds, x.seconds) })
	var text []string
	for _, m := range list {
		if m.seconds >= 1 {
			text = append(text, fmt.Sprintf("%s %.1f s", m.name, m.seconds))
		}
	}
	return strings.Join(text, ", ")
}

// waits explains the phases that are long. The facts are those of Kubernetes v1.37 and etcd v3.7.
const waits = `
- **wait-control-plane** in init is the floor: the kubelet, etcd and the API server start.
- **discovery**: the load balancer forwards no connection yet. It has to notice the first API server with its health checks.
- **etcd-join**: the new member starts and receives the data. If two control planes join at once, the second one also waits for its turn, and then until the others have been connected for 5 s: etcd accepts no further member before.
- **(between the phases)** of a worker: hactl waits until the Node exists, to record the identity of its machine there.
- **mark-control-plane** and **wait-control-plane** in a join: the API server of the new node starts after its etcd serves.
- **kubelet-wait-bootstrap**: kube-controller-manager signs the kubelet's certificate. Right after init, its controllers are still starting.
`
