package reset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// together is how many pods are stopped at the same time.
const together = 8

// staticPodGrace is how long a static pod of the user's may take to end.
const staticPodGrace = 10 * time.Second

// kubeletRuns reports whether the kubelet runs or is about to be started again.
func (t *Task) kubeletRuns(ctx context.Context) (bool, error) {
	if t.unmanaged {
		return false, nil
	}
	s, err := t.Host.Services().Status(ctx, t.Unit)
	if err == nil {
		err = s.Unknown
	}
	return s.Active || strings.HasPrefix(s.Detail, "activating"), err
}

func (t *Task) stopKubelet(ctx context.Context, _ *found) error {
	runs, err := t.kubeletRuns(ctx)
	if err == nil && runs {
		t.halted = true
		err = t.Host.Services().Stop(ctx, t.Unit)
	}
	var manager *host.ManagerError
	if !errors.As(err, &manager) {
		return err
	}
	t.unmanaged = t.Force
	return t.unlessForced(ctx, faults.CodeFailed.Fault("the kubelet cannot be stopped", err,
		append(manager.Fix(), "if no kubelet runs on this machine: --force")...))
}

// leave lets the API server end by itself if its etcd works, which is not on this node. The
// manifest must still be there: it has the server's address, and the kubelet would end the pod.
func (t *Task) leave(ctx context.Context, f *found) error {
	if t.Leave == nil || !f.says.External || t.blind {
		return nil
	}
	if err := t.stopKubelet(ctx, f); err != nil {
		return err
	}
	if err := t.Leave(ctx); err != nil {
		workflow.Report(ctx, "the API server did not end by itself: "+err.Error())
	}
	return nil
}

// pods lists the sandboxes to remove: all except stopped ones that the runtime
// could not remove, and an etcd that serves other nodes.
func (t *Task) pods(ctx context.Context, f *found) ([]cri.Sandbox, error) {
	if t.blind {
		return nil, nil
	}
	list, err := t.Runtime.Sandboxes(ctx)
	var unreachable *cri.SocketError
	if errors.As(err, &unreachable) && t.neverRan(ctx) {
		return nil, nil
	}
	return slices.DeleteFunc(list, func(s cri.Sandbox) bool {
		return !s.Ready && t.stuck[s.ID] || f.says.External && ofEtcd(s)
	}), err
}

// ofEtcd reports whether a sandbox is that of the static pod of etcd.
func ofEtcd(s cri.Sandbox) bool {
	return s.Namespace == "kube-system" && strings.HasPrefix(s.Pod, "etcd-")
}

// neverRan reports whether this machine has no traces of pods.
func (t *Task) neverRan(ctx context.Context) bool {
	names, err := t.names(ctx, path.Join(cmp.Or(t.KubeletRoot, t.KubeletDir), "pods"))
	return err == nil && len(names) == 0
}

// removePods stops the pods' containers and removes the pods, including a late
// one that the kubelet requested before it was stopped.
func (t *Task) removePods(ctx context.Context, f *found) error {
	for waited := !t.halted; ; waited = true {
		list, err := t.pods(ctx, f)
		if err != nil {
			return t.withoutRuntime(ctx, err)
		}
		if len(list) == 0 && waited {
			return nil
		}
		failed := t.removeAll(ctx, list)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if len(failed) > 0 {
			left, err := t.Runtime.Sandboxes(ctx)
			if err != nil {
				return t.withoutRuntime(ctx, err)
			}
			return t.judge(ctx, left, failed)
		}
		if err := t.waitForLatePod(ctx, f); err != nil {
			return err
		}
	}
}

// waitForLatePod returns when another pod has appeared, or after LatePodLimit.
func (t *Task) waitForLatePod(ctx context.Context, f *found) error {
	if t.LatePodLimit == 0 {
		return nil
	}
	err := wait.For(ctx, t.LatePodLimit, wait.Condition{
		What: "a pod comes that was asked for before",
		// The context of the wait is not used: its end must not look like a
		// runtime that does not answer.
		Check: func(context.Context) (bool, string, error) {
			list, err := t.pods(ctx, f)
			return len(list) > 0, "", err
		},
	})
	var none *wait.TimeoutError
	if err == nil || errors.As(err, &none) {
		return nil
	}
	return t.withoutRuntime(ctx, err)
}

// removeAll tries each pod and returns what went wrong, by ID.
func (t *Task) removeAll(ctx context.Context, list []cri.Sandbox) map[string]error {
	var mu sync.Mutex
	var running sync.WaitGroup
	failed, gone := map[string]error{}, 0
	places := make(chan struct{}, together)
	for _, s := range list {
		places <- struct{}{}
		running.Go(func() {
			defer func() { <-places }()
			err := t.removePod(ctx, s)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed[s.ID] = err
				return
			}
			gone++
			workflow.Report(ctx, fmt.Sprintf("removed pod %s (%d of %d)", s.Name(), gone, len(list)))
		})
	}
	running.Wait()
	return failed
}

func (t *Task) removePod(ctx context.Context, s cri.Sandbox) error {
	limited, cancel := context.WithTimeout(ctx, t.Limit)
	defer cancel()
	t.endGracefully(limited, s)
	err := staticpods.Remove(limited, t.Runtime, s.ID)
	// Other failures, such as those of a network plugin, would delay every pod.
	if err != nil && t.mayRun(limited, s) {
		return staticpods.RemoveRetrying(limited, t.Runtime, s)
	}
	return err
}

// endGracefully lets a static pod of the user's end by itself. Such a pod may have changed the host:
// kube-vip gives up the endpoint's address only on SIGTERM. What is left is killed with its sandbox.
func (t *Task) endGracefully(ctx context.Context, s cri.Sandbox) {
	runtime, ok := t.Runtime.(cri.Runtime)
	name, static := strings.CutSuffix(s.Pod, "-"+t.NodeName)
	if !ok || !static || !s.Ready || t.DryRun || slices.Contains(nodefiles.StaticPods(), name) {
		return
	}
	containers, _ := runtime.Containers(ctx, cri.Filter{Namespace: s.Namespace, Pod: s.Pod})
	var stopping sync.WaitGroup
	for _, c := range containers {
		if c.State == cri.Running && c.PodUID == s.PodUID {
			stopping.Go(func() { _ = runtime.StopContainer(ctx, c.ID, staticPodGrace) })
		}
	}
	stopping.Wait()
}

// mayRun reports whether a container of the pod runs or may be starting.
func (t *Task) mayRun(ctx context.Context, s cri.Sandbox) bool {
	runtime, ok := t.Runtime.(cri.Runtime)
	if !ok {
		return false
	}
	list, err := runtime.Containers(ctx, cri.Filter{Namespace: s.Namespace, Pod: s.Pod})
	return err == nil && slices.ContainsFunc(list, func(c cri.Container) bool {
		return c.PodUID == s.PodUID && (c.State == cri.Created || c.State == cri.Running)
	})
}

// judge warns of stopped pods that cannot be removed, and refuses to continue
// while pods run.
func (t *Task) judge(ctx context.Context, left []cri.Sandbox, failed map[string]error) error {
	t.stuck = map[string]bool{}
	var running []string
	var why []error
	for _, s := range left {
		err := failed[s.ID]
		if err == nil {
			continue
		}
		if s.Ready && !t.Force {
			running, why = append(running, s.Name()), append(why, err)
			continue
		}
		t.stuck[s.ID] = true
		t.blind = t.blind || s.Ready
		workflow.Warn(ctx, fmt.Sprintf("pod %s is not removed from the container runtime: %v", s.Name(), err))
	}
	if len(running) == 0 {
		return nil
	}
	return faults.CodeFailed.Fault("these pods do not stop: "+strings.Join(running, ", "), errors.Join(why...),
		"see what the runtime says: journalctl -u containerd -n 50",
		"then run the same command again",
		"to go on while they run: --force")
}

// withoutRuntime refuses to continue while it is unknown which pods run.
func (t *Task) withoutRuntime(ctx context.Context, err error) error {
	var unreachable *cri.SocketError
	if !errors.As(err, &unreachable) {
		return err
	}
	t.blind = t.Force
	return t.unlessForced(ctx, faults.CodeFailed.Fault("the pods on this node cannot be stopped: the container runtime cannot be asked", err,
		append(unreachable.Fix(), "to leave the containers as they are, perhaps running: --force")...))
}
