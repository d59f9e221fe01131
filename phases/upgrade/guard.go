package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// GuardPhase refuses new manifests that would have no effect, or that would cut the cluster off
// from its data. No flag turns it off.
func GuardPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "guard", Title: "check that the new manifests keep the cluster's data", Hidden: true, Required: true,
		Skip: (*Task).NoPods, Apply: guard,
	}
}

func guard(ctx context.Context, t *Task) error {
	if err := nodefiles.CheckManifests(ctx, t.Host, staticpods.Components()...); err != nil {
		return err
	}
	manifests, err := t.Manifests(ctx)
	if err != nil {
		return err
	}
	for _, component := range []string{roster.Etcd, roster.APIServer} {
		now, err := staticpod.Read(ctx, t.Host, config.ManifestsDir, component)
		if manifests[component] == nil || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		next := &corev1.Pod{}
		if err := errors.Join(err, yaml.Unmarshal(manifests[component], next)); err != nil {
			return fmt.Errorf("compare the manifests of %s: %w", component, err)
		}
		if component == roster.Etcd {
			err = cmp.Or(keepsData(now, next), keepsMembers(next))
			if err == nil && t.JudgeEtcd != nil {
				err = t.JudgeEtcd(ctx)
			}
		} else {
			err = cmp.Or(keepsPrefix(now, next), keepsKeys(ctx, t.Host, now, next))
			if err == nil && t.JudgeSwitch != nil {
				err = t.JudgeSwitch(ctx, now, next)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keepsData refuses to start etcd on other directories than those that it uses now.
func keepsData(now, next *corev1.Pod) error {
	from, to, moves := membership.PodFlags(now).DataMoves(membership.PodFlags(next))
	if !moves {
		return nil
	}
	return faults.CodeUnsafe.Fault(fmt.Sprintf("etcd keeps its data in %s, and would be started on %s", from, to),
		errors.New("it would find old data there, or none"),
		"to keep the directory: hactl diff --adopt "+staticpod.Path(config.ManifestsDir, roster.Etcd),
		"if a patch or the configuration names the other one, correct that")
}

// keepsMembers refuses to restart etcd with a flag that a manual recovery has left behind.
func keepsMembers(next *corev1.Pod) error {
	const flag = "force-new-cluster"
	c := staticpod.Main(next)
	forced, _ := strconv.ParseBool(membership.PodFlags(next)(flag))
	if !forced && !slices.Contains(slices.Concat(c.Command, c.Args), "--"+flag) {
		return nil
	}
	return faults.CodeUnsafe.Fault("etcd would restart with --"+flag, errors.New("it would drop all other members"),
		"remove the flag from "+staticpod.Path(config.ManifestsDir, roster.Etcd)+", and from the configuration if that has it")
}

// keepsPrefix refuses an API server that would look for the cluster's objects under other keys.
func keepsPrefix(now, next *corev1.Pod) error {
	prefix := func(pod *corev1.Pod) string {
		given, _ := staticpod.Flag(pod, "etcd-prefix")
		return path.Join("/", cmp.Or(given, "registry"))
	}
	if prefix(now) == prefix(next) {
		return nil
	}
	return faults.CodeUnsafe.Fault("the API server would look for the cluster's data below "+prefix(next), nil,
		"keep --etcd-prefix="+prefix(now))
}
