package addons

import (
	"context"
	"fmt"
	"slices"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/daemonset"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// ownDaemonSets are those that hactl installs.
var ownDaemonSets = append([]string{KubeProxy, failover.DNSName}, podparts.Objects()...)

// rollPastBadNodes replaces the outdated pods that the controller leaves alone while nodes are not Ready.
func (t *Task) rollPastBadNodes(ctx context.Context) error {
	unready, err := daemonset.Unready(ctx, kube.Patient(t.API, t.Limit))
	if err != nil || len(unready) == 0 {
		return err
	}
	for _, name := range ownDaemonSets {
		if name == KubeProxy && t.Cluster.ProxyDisabled {
			continue
		}
		roller, hasBegun := &daemonset.Roller{API: t.API, Name: name, Unready: unready}, false
		var progress daemonset.Progress
		err := wait.For(ctx, startLimit, wait.Condition{
			What: "the Ready nodes have the new pods of " + name, Remote: true,
			Progress: progress.Text,
			Check: func(ctx context.Context) (bool, string, error) {
				r, err := roller.Advance(ctx)
				if err != nil {
					return false, textfile.Foreign(err.Error()), nil
				}
				hasBegun = hasBegun || r.Stalled
				progress.Set(fmt.Sprintf("%d are outdated", len(r.Outdated)))
				return !r.Stalled && (!hasBegun || r.Starting == 0), progress.Text(ctx), nil
			},
		})
		if err != nil {
			return faults.CodeTimeout.Fault("the new pods of "+name+" do not run", err, "see why: kubectl -n kube-system get pods,events")
		}
	}
	return nil
}

// Outdated returns the pods of hactl's DaemonSets that have an earlier template, on nodes other than the unready
// ones. It leaves out what it cannot read.
func Outdated(ctx context.Context, api kube.API, unready []string) (list []nodeinfo.OutdatedPods) {
	for _, name := range ownDaemonSets {
		r, _ := daemonset.Read(ctx, api, name, unready)
		pods := nodeinfo.OutdatedPods{DaemonSet: name, Stalled: r.Stalled}
		for _, pod := range r.Outdated {
			pods.Nodes = append(pods.Nodes, pod.Spec.NodeName)
		}
		if slices.Sort(pods.Nodes); len(pods.Nodes) > 0 {
			list = append(list, pods)
		}
	}
	return list
}
