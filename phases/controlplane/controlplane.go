// Package controlplane writes the static pod manifests of kube-apiserver,
// kube-controller-manager and kube-scheduler.
package controlplane

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/patch"
	"github.com/hactl/hactl/templates/staticpod"
)

// The components, by the names of their pods.
const (
	APIServer         = "kube-apiserver"
	ControllerManager = "kube-controller-manager"
	Scheduler         = "kube-scheduler"
)

// The ports of the components' health checks.
const (
	ControllerManagerPort = 10257
	SchedulerPort         = 10259
)

// Task is the input of the phases.
type Task struct {
	Files    host.Files
	Cluster  *config.Cluster
	Local    config.Endpoint
	Timeouts config.Timeouts
	// Environ is hactl's environment; its proxy settings go to the
	// components.
	Environ []string
	Dir     string // of the manifests
	Patches *patch.Set
	// Accounts are the users that the components run as; nil means root.
	Accounts staticpod.Accounts
	// Replace replaces an earlier manifest; nil means that WriteFile does.
	Replace staticpod.Replacer
}

// Phase is phase control-plane with a sub-phase for each component.
func Phase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "control-plane",
		Title: "write the static pods of the control plane",
		Phases: []workflow.Phase[Task]{
			component("apiserver", APIServer, (*Task).apiServer, "apiserver-advertise-address", "apiserver-bind-port",
				"apiserver-extra-args", "control-plane-endpoint", "feature-gates", "service-cidr"),
			component("controller-manager", ControllerManager, (*Task).controllerManager, "controller-manager-extra-args", "pod-network-cidr"),
			component("scheduler", Scheduler, (*Task).scheduler, "scheduler-extra-args"),
		},
	}
}

// OnDisk reports whether the manifest of the component with this pod is on disk
// as Phase would write it.
func OnDisk(ctx context.Context, t *Task, pod string) (bool, error) {
	i := slices.Index([]string{APIServer, ControllerManager, Scheduler}, pod) // as the sub-phases
	if i < 0 {
		return false, nil
	}
	state, err := Phase().Phases[i].Observe(ctx, t)
	return state == workflow.Done, err
}

// Pods returns the components' pods as Phase writes them, and the same pods without
// the user's arguments, volumes and patches.
func Pods(ctx context.Context, t *Task) (finished, plain []*corev1.Pod, err error) {
	own, cluster := *t, *t.Cluster
	own.Cluster, own.Patches = &cluster, nil
	for _, c := range []*config.Component{&cluster.APIServer, &cluster.ControllerManager, &cluster.Scheduler} {
		c.ExtraArgs, c.ExtraVolumes = nil, nil
	}
	var errs []error
	for _, build := range []func(*Task, context.Context) (staticpod.Pod, error){(*Task).apiServer, (*Task).controllerManager, (*Task).scheduler} {
		p, err := build(t, ctx)
		if err != nil {
			return nil, nil, err
		}
		p.Patches = t.Patches
		pod, err := p.Patched()
		if err != nil {
			errs = append(errs, err)
			continue
		}
		finished = append(finished, pod)
		if p, err = build(&own, ctx); err != nil {
			return nil, nil, err
		}
		plain = append(plain, p.Object())
	}
	return finished, plain, errors.Join(errs...)
}

func component(name, pod string, build func(*Task, context.Context) (staticpod.Pod, error), flags ...string) workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  name,
		Title: "write the manifest of " + pod,
		Flags: append([]string{"cert-dir", "image-repository", "kubernetes-version"}, flags...), Patches: true, Version: true,
		Writes: []string{staticpod.Path(config.ManifestsDir, pod)},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			p, err := build(t, ctx)
			if err != nil {
				return workflow.Missing, err
			}
			p.Patches, p.Accounts = t.Patches, t.Accounts
			same, err := p.OnDisk(ctx, t.Files, t.Dir)
			if err != nil || !same {
				return workflow.Missing, err
			}
			return workflow.Done, nil
		},
		Apply: func(ctx context.Context, t *Task) error {
			p, err := build(t, ctx)
			if err != nil {
				return err
			}
			p.Patches, p.Accounts, p.Replace = t.Patches, t.Accounts, t.Replace
			if err := p.Write(ctx, t.Files, t.Dir); err != nil {
				return fmt.Errorf("write the manifest of %s: %w", pod, err)
			}
			return nil
		},
	}
}
