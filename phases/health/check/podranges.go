package check

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

// needsPodRange recognizes the pod networks that take a node's addresses from its spec.podCIDR: flannel, also as a
// part of Canal, kube-router, kindnet, and Calico if it is told to. Others may assign addresses themselves.
func needsPodRange(spec corev1.PodSpec) bool {
	return slices.ContainsFunc(spec.Containers, func(c corev1.Container) bool {
		isFlannel := slices.Contains(c.Command, "--kube-subnet-mgr") || slices.Contains(c.Args, "--kube-subnet-mgr")
		isCalico := slices.Contains(c.Env, corev1.EnvVar{Name: "USE_POD_CIDR", Value: "true"})
		isRouter := c.Name == "kube-router" && slices.Contains(c.Args, "--run-router=true")
		return isFlannel || isCalico || isRouter || c.Name == "kindnet-cni"
	})
}

// missingRanges are pods of the pod network that cannot work, because their Nodes have no pod range.
type missingRanges struct {
	pods []corev1.Pod
	// othersHaveOne shows that the controller manager assigns ranges.
	othersHaveOne bool
}

// findMissingRanges examines the unready pods of network agents. It reads the Nodes only if one of them needs a range.
func findMissingRanges(ctx context.Context, api kube.API, unready []corev1.Pod) (m missingRanges) {
	needing := slices.DeleteFunc(slices.Clone(unready), func(p corev1.Pod) bool { return !needsPodRange(p.Spec) })
	var nodes corev1.NodeList
	if len(needing) == 0 || api.List(ctx, &nodes, "", "") != nil {
		return m
	}
	lacks := map[string]bool{}
	for _, n := range nodes.Items {
		lacks[n.Name] = n.Spec.PodCIDR == ""
		m.othersHaveOne = m.othersHaveOne || n.Spec.PodCIDR != ""
	}
	m.pods = slices.DeleteFunc(needing, func(p corev1.Pod) bool { return !lacks[p.Spec.NodeName] })
	return m
}

func (m missingRanges) explains(p corev1.Pod) bool {
	return slices.ContainsFunc(m.pods, func(own corev1.Pod) bool { return own.Namespace == p.Namespace && own.Name == p.Name })
}

// finding must have at least one pod.
func (m missingRanges) finding() faults.Finding {
	f := aboutApp(m.pods, textfile.Foreign(appOf(m.pods[0]))+" needs a pod range on each Node, and there is none on "+nodesOf(m.pods), "")
	f.Node = "" // no damage of that node explains it
	if m.othersHaveOne {
		f.Why = "other Nodes have one, so networking.podSubnet is used up, or no controller manager is active"
	} else {
		f.Why = "no Node has one: a controller manager assigns them only if the cluster has networking.podSubnet"
	}
	return f.With(m.fix())
}

func (m missingRanges) fix() faults.Action {
	if m.othersHaveOne {
		return faults.AnyControlPlane.Run("if this shows events, remove a Node, or with hactl's flannel widen networking.podSubnet",
			"kubectl get events --all-namespaces --field-selector reason=CIDRNotAvailable")
	}
	return faults.Say("without networking.podSubnet, choose a pod network that assigns addresses itself, or create the cluster with it; " +
		"with it, look for allocate-node-cidrs among the controller manager's flags")
}

func (m missingRanges) causes() (list []Cause) {
	for _, p := range m.pods {
		what := "its Node has no pod range, which " + textfile.Foreign(appOf(p)) + " needs"
		list = append(list, Cause{Node: p.Spec.NodeName, Breaks: append(podTraffic(), PodStart, Scheduling), What: what}.with(m.fix()))
	}
	return list
}
