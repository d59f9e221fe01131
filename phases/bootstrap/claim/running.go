package claim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

// mustMatch are the flags that must be the same on all control planes, by component,
// with their defaults in Kubernetes v1.37. Otherwise clients get other answers from each API
// server, or the cluster changes when another controller manager leads.
var mustMatch = map[string]map[string]string{
	roster.APIServer: {
		encryption:                 "",
		"etcd-prefix":              "/registry",
		"service-account-issuer":   "",
		"service-cluster-ip-range": "10.0.0.0/24",
		"service-node-port-range":  "30000-32767",
	},
	"kube-controller-manager": {"cluster-cidr": ""},
}

// encryption names a file, whose path may be different on each node.
const encryption = "encryption-provider-config"

// MatchRunning returns a fault if components of this node would run with other settings
// than those of all other control planes do, whatever the cluster's configuration says. Own are
// the static pods of this node. A kubelet publishes its static pods up to a minute after its
// start; before that, there is nothing to compare with.
func MatchRunning(ctx context.Context, api kube.API, node string, own []*corev1.Pod) error {
	var differences []string
	for _, pod := range own {
		flags := mustMatch[pod.Name]
		if len(flags) == 0 {
			continue
		}
		running, err := roster.Pods(ctx, api, pod.Name)
		if err != nil {
			return fmt.Errorf("read the control planes' settings: %w", err)
		}
		running = slices.DeleteFunc(running, func(p corev1.Pod) bool { return p.Spec.NodeName == node || len(p.Spec.Containers) == 0 })
		for _, flag := range slices.Sorted(maps.Keys(flags)) {
			want := setting(pod, flag, flags[flag])
			same := func(p corev1.Pod) bool { return setting(&p, flag, flags[flag]) == want }
			if len(running) > 0 && !slices.ContainsFunc(running, same) {
				differences = append(differences, fmt.Sprintf("%s --%s: %s here, %s on %s", pod.Name, flag, cmp.Or(want, "not set"),
					cmp.Or(textfile.Foreign(setting(&running[0], flag, flags[flag])), "not set"), running[0].Spec.NodeName))
			}
		}
	}
	if len(differences) == 0 {
		return nil
	}
	return faults.CodePreflight.Fault("this control plane would run with other settings than the cluster's", errors.New(strings.Join(differences, "\n")),
		"see on a control plane what was changed by hand, and take it back or into the cluster's configuration: hactl diff",
		"or change this node in the same way: --patches DIR")
}

// setting returns the values of a flag in a static pod.
func setting(pod *corev1.Pod, flag, usual string) string {
	var values []string
	for _, c := range pod.Spec.Containers {
		for _, arg := range slices.Concat(c.Command, c.Args) {
			if value, ok := strings.CutPrefix(arg, "--"+flag+"="); ok {
				values = append(values, value)
			}
		}
	}
	switch {
	case len(values) == 0:
		return usual
	case flag == encryption:
		return "set"
	case flag == "service-account-issuer":
		return strings.Join(values, ",") // the first one issues, all are accepted
	}
	parts := strings.Split(values[len(values)-1], ",")
	for i, part := range parts {
		if p, err := netip.ParsePrefix(part); err == nil {
			parts[i] = p.Masked().String()
		}
	}
	return strings.Join(parts, ",")
}
