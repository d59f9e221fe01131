package chart

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
)

// decideWait returns helm's flags for the wait. The rollout of a DaemonSet cannot end while a node is
// down. So a release that works stays as it is, and any other gets its objects without a wait.
func (t *Task) decideWait(ctx context.Context, helm string) ([]string, error) {
	if t.NoWait {
		return nil, nil
	}
	flags := []string{"--wait", "--wait-for-jobs"}
	down := t.unreachableNodes(ctx)
	if len(down) == 0 || !t.deploysDaemonSet(ctx, helm) {
		return flags, nil
	}
	why := "it has a DaemonSet, and these nodes are down: " + report.Names(down, report.Most)
	if t.Release.Status == Deployed {
		return nil, faults.CodeFailed.Fault("the upgrade of "+t.Name+" has to wait", errors.New(why), "bring these nodes back, or remove them")
	}
	workflow.Warn(ctx, "the release "+t.Name+" is not waited for: "+why)
	return nil, nil
}

// waitsBehind returns, as the end of a line, what keeps ordinary pods from starting anywhere, or "".
func (t *Task) waitsBehind(ctx context.Context) string {
	var nodes corev1.NodeList
	if t.NoWait || t.API.List(ctx, &nodes, "", "") != nil || !crashlog.AllUninitialized(nodes.Items) {
		return ""
	}
	return "; " + crashlog.Uninitialized
}

// Unreachable reports whether the cluster has lost contact with a node's kubelet. A node that only
// lacks its pod network is not unreachable.
func Unreachable(n corev1.Node) bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeUnreachable })
}

// unreachableNodes returns none if it cannot read the nodes; helm then reports the API's trouble.
func (t *Task) unreachableNodes(ctx context.Context) (names []string) {
	var nodes corev1.NodeList
	if t.API.List(ctx, &nodes, "", "") != nil {
		return nil
	}
	for _, n := range nodes.Items {
		if Unreachable(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// deploysDaemonSet returns false for a chart that cannot be rendered without a cluster.
func (t *Task) deploysDaemonSet(ctx context.Context, helm string) bool {
	var server struct{ GitVersion string }
	answer, err := t.API.Raw(ctx, "/version")
	if err != nil || json.Unmarshal(answer, &server) != nil {
		return false
	}
	manifest, err := t.template(ctx, helm, workDir, server.GitVersion)
	return err == nil && HasDaemonSet(manifest)
}
