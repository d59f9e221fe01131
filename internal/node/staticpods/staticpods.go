// Package staticpods replaces, restarts and removes the static pods of this node.
// Their manifests are in templates/staticpod.
package staticpods

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Components returns the names of a control plane's static pods, in the order of
// their dependencies.
func Components() []string {
	return []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"}
}

// Node is the machine whose static pods are changed.
type Node struct {
	Host    host.Host
	Runtime cri.Runtime
	Name    string
}

// Replacer returns a function that replaces an earlier manifest. A kubelet stops
// the earlier pod only if it has reached its API server; until then, it does not
// start the new pod either (kubernetes v1.37, pkg/kubelet, deletePod and
// allowStaticPodStart). A kubelet that is restarted starts the new pod while the
// earlier one still uses the port. Therefore, if own, this node's API server, is
// not ready, the function stops the kubelet and removes the earlier pod first. If
// alone is set, it starts the kubelet again; otherwise a later phase does.
func (n Node) Replacer(own kube.API, alone bool) staticpod.Replacer {
	return func(ctx context.Context, component string, write func() error) error {
		if kube.Confirm(ctx, own).State == kube.Ready {
			return write()
		}
		return n.ReplaceOffline(ctx, component, alone, write)
	}
}

// ReplaceOffline replaces a manifest while the kubelet is stopped, and removes the
// earlier pod.
func (n Node) ReplaceOffline(ctx context.Context, component string, alone bool, write func() error) error {
	services := n.Host.Services()
	kubelet, err := services.Status(ctx, config.KubeletUnit)
	if err != nil {
		return err
	}
	if kubelet.Active {
		if err := services.Stop(ctx, config.KubeletUnit); err != nil {
			return err
		}
	}
	// If the kubelet was not running, the runtime need not answer.
	err = n.remove(ctx, component)
	if err == nil || !kubelet.Active {
		err = write()
	}
	if !kubelet.Active || !alone {
		return err
	}
	return errors.Join(err, services.Start(context.WithoutCancel(ctx), config.KubeletUnit))
}

// Forget removes this node's control-plane pods if one of them is etcd, without
// which the others cannot work, and restarts the kubelet so that it forgets them.
// Set seen if the kubelet may have read a manifest of etcd: it may then create
// the pod at any moment.
func (n Node) Forget(ctx context.Context, seen bool) error {
	pods, err := n.Pods(ctx, "etcd")
	if err != nil || len(pods) == 0 && !seen {
		return err
	}
	if err := n.Host.Services().Stop(ctx, config.KubeletUnit); err != nil {
		return err
	}
	err = n.remove(ctx, Components()...)
	return errors.Join(err, n.Host.Services().Start(context.WithoutCancel(ctx), config.KubeletUnit))
}

// Restart stops the component's running container; the kubelet starts another.
// The watch, which may be nil, does not count this exit.
func (n Node) Restart(ctx context.Context, component string, watch *crashlog.Watch) error {
	return n.stop(ctx, component, time.Second, func() {
		if watch != nil {
			watch.Forgive()
		}
	})
}

// stop stops the component's running container, if there is one, after a call of before.
func (n Node) stop(ctx context.Context, component string, grace time.Duration, before func()) error {
	list, err := n.Runtime.Containers(ctx, cri.Filter{Namespace: metav1.NamespaceSystem, Name: component})
	if err != nil {
		return err
	}
	for _, c := range list {
		if c.State == cri.Running {
			before()
			return n.Runtime.StopContainer(ctx, c.ID, grace)
		}
	}
	return nil
}

// leaveLimit is how long an API server may take to end its connections.
const leaveLimit = 3 * time.Second

// Leave stops this node's API server, whose etcd must still work. On SIGTERM, it first removes
// itself from the endpoints of Service kubernetes (kubernetes v1.37,
// pkg/controlplane/controller/kubernetesservice). One that is killed stays there for 15 s, and
// pods that use the Service reach nothing in some of their attempts.
// If the API server runs, Leave calls drain first.
func (n Node) Leave(ctx context.Context, drain func()) error {
	return n.stop(ctx, "kube-apiserver", leaveLimit, func() {
		workflow.Report(ctx, "stopping the API server of this node")
		drain()
	})
}

// Recreate ends the component's container, which may take as long as the grace
// period, and removes its pod. The kubelet then makes a new one at once; a container
// that ends a second time in its pod is started only after 10 s to 5 min.
func (n Node) Recreate(ctx context.Context, component string, grace time.Duration) error {
	pods, err := n.Pods(ctx, component)
	if err != nil {
		return err
	}
	return n.End(ctx, grace, pods...)
}

// End ends the containers of pods, which may take as long as the grace period, and
// removes the pods.
func (n Node) End(ctx context.Context, grace time.Duration, pods ...cri.Sandbox) error {
	for _, p := range pods {
		list, err := n.Runtime.Containers(ctx, cri.Filter{Namespace: p.Namespace, Pod: p.Pod})
		if err != nil {
			return err
		}
		for _, c := range list {
			if c.State != cri.Running || c.PodUID != p.PodUID {
				continue
			}
			if err := n.Runtime.StopContainer(ctx, c.ID, grace); err != nil {
				return err
			}
		}
		if err := RemoveRetrying(ctx, n.Runtime, p); err != nil {
			return err
		}
	}
	return nil
}

// removeLimit is how long the runtime may refuse to remove a pod.
const removeLimit = 20 * time.Second

// remove removes the static pods of the components from the runtime. The
// kubelet must not run.
func (n Node) remove(ctx context.Context, components ...string) error {
	pods, err := n.Pods(ctx, components...)
	if err != nil {
		return err
	}
	for _, p := range pods {
		if err := RemoveRetrying(ctx, n.Runtime, p); err != nil {
			return err
		}
	}
	return nil
}

// RemoveRetrying repeats Remove for up to 20 s. containerd neither stops nor removes a
// container that is starting, and the start can outlast the kubelet that asked for it.
func RemoveRetrying(ctx context.Context, runtime cri.Sandboxes, pod cri.Sandbox) error {
	remove := func(ctx context.Context) error { return Remove(ctx, runtime, pod.ID) }
	return wait.For(ctx, removeLimit, wait.Succeeds("the pod "+pod.Pod+" is removed", remove, nil))
}

// Remove stops a pod and removes it from the runtime. It tries to remove the pod
// even if the pod does not stop, for example because its network plugin fails.
func Remove(ctx context.Context, runtime cri.Sandboxes, id string) error {
	stopped := runtime.StopSandbox(ctx, id)
	if err := runtime.RemoveSandbox(ctx, id); err != nil {
		return errors.Join(stopped, err)
	}
	return nil
}

// Pods returns the static pods of the components in the runtime. While a manifest is
// being replaced, there may be two of a component.
func (n Node) Pods(ctx context.Context, components ...string) ([]cri.Sandbox, error) {
	pods, err := n.Runtime.Sandboxes(ctx)
	return slices.DeleteFunc(pods, func(s cri.Sandbox) bool {
		component, here := strings.CutSuffix(s.Pod, "-"+n.Name)
		return !here || s.Namespace != metav1.NamespaceSystem || !slices.Contains(components, component)
	}), err
}
