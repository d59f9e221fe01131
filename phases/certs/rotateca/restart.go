package rotateca

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/workflow"
)

// readers returns the static pods and units that do not notice a stage's files by themselves.
func (t *Task) readers(s stage) (pods, units []string) {
	add := func(list *[]string, needed bool, names ...string) {
		if needed {
			*list = append(*list, names...)
		}
	}
	ca, account, etcdCA := t.plan.has(ClusterCA), t.plan.has(ServiceAccount), t.plan.has(EtcdCA)
	// etcd reads its own certificates for each connection.
	add(&pods, etcdCA && !s.switches() && !t.isWorker() && t.layout.pods[etcdPod] != nil, etcdPod)
	if t.Member != nil {
		add(&units, !s.switches() && t.Member.Unit != "", t.Member.Unit)
		return pods, units
	}
	if t.Plane != nil {
		// In the last stage, the restart also ends the watches of clients that are now refused.
		add(&pods, ca || account || etcdCA || s.final(), apiServer)
		add(&pods, ca || account && s != trust, controller)
		add(&pods, ca, scheduler)
		add(&units, etcdCA, nodefiles.KineUnit)
	}
	add(&units, ca, t.Services...)
	// A new kubelet also replaces the tokens of all its pods.
	add(&units, ca || account && s != trust, config.KubeletUnit)
	return pods, units
}

// outdated returns the readers that have not started since the files were written.
func (t *Task) outdated(ctx context.Context) (pods, units []string, err error) {
	if t.state.Written.IsZero() {
		return nil, nil, nil
	}
	allPods, allUnits := t.readers(t.stage())
	for _, pod := range allPods {
		list, err := t.containers(ctx, pod)
		if err != nil {
			return nil, nil, err
		}
		if len(list) == 0 || list[0].CreatedAt.Before(t.state.Written) {
			pods = append(pods, pod)
		}
	}
	for _, unit := range allUnits {
		s, err := t.Host.Services().Status(ctx, unit)
		if err != nil {
			return nil, nil, err
		}
		if (s.Active || s.Failed) && s.Started.Before(t.state.Written) {
			units = append(units, unit)
		}
	}
	return pods, units, nil
}

// containers returns those of a static pod, the newest first.
func (t *Task) containers(ctx context.Context, component string) ([]cri.Container, error) {
	filter := cri.Filter{Namespace: metav1.NamespaceSystem, Name: component}
	if t.Plane != nil { // the kubelet of an etcd host need not have the member's name
		filter.Pod = component + "-" + t.Name
	}
	return t.Runtime.Containers(ctx, filter)
}

// checkRestarts returns why this host must not enter a stage now.
func (t *Task) checkRestarts(ctx context.Context, s stage) error {
	if t.plan.has(EtcdCA) && s != withdraw && (t.EtcdUnit || t.isWorker() && t.layout.pods[etcdPod] != nil) {
		return faults.CodeUnsafe.Fault("etcd-ca cannot be rotated, because "+t.Name+" is both a node and a host of the external etcd", nil,
			"if the rotation has begun: "+Rollback.command(), "then rotate only the other keys, or move the member to a host of its own")
	}
	if _, err := t.signerManifest(ctx, s); err != nil {
		return err
	}
	switch pods, _ := t.readers(s); {
	case t.Plane != nil:
		if err := nodefiles.CheckManifests(ctx, t.Host, pods...); err != nil {
			return err
		}
		return t.Plane.Check(ctx, pods...)
	case t.Member != nil && !s.switches():
		return t.Member.Check(ctx)
	}
	return nil
}

func observeRestarts(ctx context.Context, t *Task) (workflow.State, error) {
	manifest, err := t.signerManifest(ctx, t.stage())
	if err != nil {
		return workflow.Missing, err
	}
	pods, units, err := t.outdated(ctx)
	return workflow.DoneIf(manifest == nil && len(pods)+len(units)+len(t.state.Remount) == 0, err)
}

func applyRestarts(ctx context.Context, t *Task) error {
	if err := t.swapSigner(ctx); err != nil {
		return err
	}
	pods, units, err := t.outdated(ctx)
	switch {
	case err != nil:
	case t.Member == nil:
		err = t.restartNode(ctx, pods, units)
	case len(pods)+len(units) > 0:
		err = t.Member.InTurn(ctx, t.restartMember)
	}
	if err != nil {
		return err
	}
	t.noteRestarts(slices.Concat(pods, units)...)
	t.state.Remount = nil
	return t.saveState(ctx)
}

func (t *Task) swapSigner(ctx context.Context) error {
	manifest, err := t.signerManifest(ctx, t.stage())
	if err != nil || manifest == nil {
		return err
	}
	if err := t.Plane.Swap(ctx, map[string][]byte{controller: manifest}); err != nil {
		return err
	}
	t.noteRestarts(controller, config.KubeletUnit)
	return t.readLayout(ctx)
}

// noteRestarts names each component once in the result.
func (t *Task) noteRestarts(names ...string) {
	for _, name := range names {
		if !slices.Contains(t.result.Restarted, name) {
			t.result.Restarted = append(t.result.Restarted, name)
		}
	}
}

// restartNode restarts servers before their clients.
func (t *Task) restartNode(ctx context.Context, pods, units []string) error {
	if len(units) > 0 && units[0] == nodefiles.KineUnit {
		if err := t.restartUnits(ctx, units[0]); err != nil {
			return err
		}
		units = units[1:]
	}
	if len(pods) > 0 {
		if err := t.Plane.Restart(ctx, pods...); err != nil {
			return err
		}
	}
	if t.Plane != nil {
		others, err := t.Plane.RestartMounters(ctx, t.state.Remount)
		if errors.Is(err, kubevip.ErrOldKubeconfig) && (t.Force || t.Goal == Rollback) {
			workflow.Warn(ctx, err.Error())
		} else if err != nil {
			return err
		}
		t.noteRestarts(others...)
	}
	return t.restartUnits(ctx, units...)
}

func (t *Task) restartUnits(ctx context.Context, units ...string) error {
	for _, unit := range units {
		workflow.Report(ctx, "restarting "+unit)
		if err := t.Host.Services().Restart(ctx, unit); err != nil {
			return faults.CodeFailed.Fault(unit+" does not start", err, "see why: journalctl -xeu "+unit, "then run the same command again")
		}
	}
	return nil
}

// memberGrace is how long etcd may take to exit.
const memberGrace = 10 * time.Second

func (t *Task) restartMember(ctx context.Context) error {
	if t.Member.Unit != "" {
		return t.restartUnits(ctx, t.Member.Unit)
	}
	pods, err := t.Runtime.Sandboxes(ctx)
	if err != nil {
		return fmt.Errorf("find the pod of etcd: %w", err)
	}
	pods = slices.DeleteFunc(pods, func(s cri.Sandbox) bool {
		return s.Namespace != metav1.NamespaceSystem || !strings.HasPrefix(s.Pod, etcdPod+"-")
	})
	return staticpods.Node{Host: t.Host, Runtime: t.Runtime}.End(ctx, memberGrace, pods...)
}
