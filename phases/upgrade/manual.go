package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/staticpods"
	"github.com/hactl/hactl/templates/staticpod"
)

// ManualCheck is the preflight check ManualChanges. It finds flags that were added or
// changed by hand in the manifests of this node: the configuration does not have them, so
// the new manifests would not either. It is for callers that do not merge those changes.
func ManualCheck(t *Task) phases.Check {
	return phases.Check{Name: "ManualChanges", Run: func(ctx context.Context) error {
		manifests, err := t.Manifests(ctx)
		if err != nil {
			return err
		}
		var lost []string
		for _, component := range slices.Sorted(maps.Keys(manifests)) {
			now, err := staticpod.Read(ctx, t.Host, config.ManifestsDir, component)
			if err != nil {
				return err
			}
			var next corev1.Pod
			if err := yaml.Unmarshal(manifests[component], &next); err != nil {
				return fmt.Errorf("read the new manifest of %s: %w", component, err)
			}
			if names := t.lost(now, &next, component); len(names) > 0 {
				lost = append(lost, component+" "+strings.Join(names, " "))
			}
		}
		if len(lost) == 0 {
			return nil
		}
		return phases.CodePreflight.Fault("the upgrade would undo what was changed by hand in "+config.ManifestsDir+": "+strings.Join(lost, "; "), nil,
			"to keep it on this node: hactl diff --adopt; to take it back: hactl diff --drop",
			"to have it on all nodes, add it to extraArgs in ConfigMap kube-system/kubeadm-config")
	}}
}

// lost returns the flags of the pod that the next one has not, or has with a value that
// neither the configuration nor a patch gives it.
func (t *Task) lost(now, next *corev1.Pod, component string) []string {
	var names []string
	for _, arg := range now.Spec.Containers[0].Command {
		flag, isFlag := strings.CutPrefix(arg, "--")
		name, _, _ := strings.Cut(flag, "=")
		_, stays := staticpod.Flag(next, name)
		given := t.Patched || slices.ContainsFunc(t.extraArgs(component), func(a config.Arg) bool { return a.Name == name })
		if isFlag && name != config.EmulatedVersion && !slices.Contains(next.Spec.Containers[0].Command, arg) && (!stays || !given) {
			names = append(names, "--"+name)
		}
	}
	return names
}

// extraArgs returns the flags that the configuration gives a component.
func (t *Task) extraArgs(component string) []config.Arg {
	c := t.Cluster
	args := [][]config.Arg{nil, c.APIServer.ExtraArgs, c.ControllerManager.ExtraArgs, c.Scheduler.ExtraArgs}
	if c.Etcd.Local != nil {
		args[0] = c.Etcd.Local.ExtraArgs
	}
	return args[slices.Index(staticpods.Components(), component)]
}
