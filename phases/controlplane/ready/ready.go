// Package ready waits until the kubelet and the control plane of this node
// are healthy.
package ready

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Task is the input of the phase.
type Task struct {
	Host     host.Host
	API      kube.API // of this node's own API server
	Runtime  cri.Runtime
	Cluster  *config.Cluster
	Timeouts config.Timeouts
	Dir      string // of the manifests
	// Healthy gets a health URL without verifying the server's certificate,
	// which is self-signed. It returns nil for status 200.
	Healthy func(ctx context.Context, url string) error

	awaited bool // the phase has seen all components healthy
}

// Phase is phase wait-control-plane.
func Phase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "wait-control-plane",
		Title: "wait for the control plane",
		Flags: []string{"kubeconfig", "apiserver-advertise-address", "apiserver-bind-port"},
		Reads: []string{"health of the kubelet, etcd, kube-apiserver, kube-controller-manager, kube-scheduler"},
		Apply: apply,
	}
}

// apply waits for the kubelet and all components concurrently.
func apply(ctx context.Context, t *Task) error {
	whole := ctx
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	conditions, err := t.components(ctx)
	if err != nil {
		return err
	}
	results := make(chan error, 2)
	go func() { results <- wait.For(ctx, t.Timeouts.Kubelet, t.kubelet()) }()
	go func() { results <- wait.All(ctx, t.Timeouts.ControlPlane, conditions...) }()
	var first error
	for range cap(results) {
		// The first error ends the other wait, whose error is not relevant.
		if err := <-results; err != nil && first == nil {
			first = err
			cancel(err)
		}
	}
	t.awaited = first == nil
	return t.diagnose(whole, first)
}

func (t *Task) kubelet() wait.Condition {
	k := t.Cluster.Kubelet
	url := fmt.Sprintf("http://%s/healthz", net.JoinHostPort(k.HealthzBindAddress, strconv.Itoa(int(*k.HealthzPort))))
	return wait.Condition{
		What:      "the kubelet is healthy",
		LimitName: "timeouts.kubeletHealthCheck",
		Check: func(ctx context.Context) (bool, string, error) {
			err := t.Healthy(ctx, url)
			if err == nil {
				return true, "", nil
			}
			return false, short(err), crashlog.ServiceCrashed(ctx, t.Host, "the kubelet", config.KubeletUnit, 0, 3)
		},
	}
}

func (t *Task) names() []string {
	list := staticpods.Components()
	if t.Cluster.Etcd.External != nil {
		return list[1:]
	}
	return list
}

// components returns a condition for each component. It reads the health URLs
// from the manifests.
func (t *Task) components(ctx context.Context) ([]wait.Condition, error) {
	var list []wait.Condition
	loading := crashlog.NewLoading(t.Host, config.DefaultEtcdDir)
	for _, name := range t.names() {
		pod, err := staticpod.Read(ctx, t.Host, t.Dir, name)
		if err != nil {
			return nil, faults.CodeFailed.Fault("the manifest of "+name+" cannot be read", err,
				"write it with: hactl init phase "+manifestPhase(name))
		}
		if name == etcdmember.PodName { // the first
			loading = crashlog.NewLoading(t.Host, membership.PodFlags(pod)("data-dir"))
		}
		list = append(list, t.component(ctx, name, pod, loading))
	}
	return list, nil
}

func (t *Task) component(ctx context.Context, name string, pod *corev1.Pod, loading *crashlog.Loading) wait.Condition {
	ask := func(ctx context.Context) error { return t.answers(ctx, name, pod) }
	before := crashlog.Dead(ctx, t.Runtime, name)
	var peek func(context.Context) bool
	if name == "kube-apiserver" {
		// As administrator: other users may not read its health until the
		// default roles exist. Peek, because it is the last to become healthy.
		ask = func(ctx context.Context) error { return kube.Probe(ctx, t.API, wait.Busy).Err }
		peek = func(ctx context.Context) bool { return ask(ctx) == nil }
	}
	return wait.Condition{
		What:      name + " is healthy",
		LimitName: "timeouts.controlPlaneComponentHealthCheck",
		Peek:      peek,
		Remote:    true, // on a slow machine, frequent checks starve the components that they wait for
		Progress:  loading.Progress,
		Check: func(ctx context.Context) (bool, string, error) {
			err := ask(ctx)
			if err == nil {
				err = t.oldPod(ctx, name)
			}
			if err == nil {
				return true, "", nil
			}
			if dead := crashlog.Dead(ctx, t.Runtime, name); name != etcdmember.PodName && loading.Active() {
				before = dead // it cannot work without etcd
			} else if dead.ID != before.ID {
				if crash := crashlog.Crashed(ctx, t.Runtime, dead); crash != nil {
					return false, "", crash
				}
			}
			return false, t.status(ctx, name, err), final(err)
		},
	}
}

// answers asks a component for its health. One whose probes have no URL, as after a patch, only has to run.
func (t *Task) answers(ctx context.Context, name string, pod *corev1.Pod) error {
	if url := cmp.Or(staticpods.HealthURL(pod), staticpods.LiveURL(pod)); url != "" {
		return staticpods.Ask(ctx, pod, url, t.Healthy)
	}
	if c, ok := crashlog.Newest(ctx, t.Runtime, name); !ok || c.State != cri.Running {
		return errors.New("it does not run")
	}
	return nil
}

// final returns err if waiting cannot help, such as for a missing kubeconfig.
func final(err error) error {
	var fix interface{ Fix() []string }
	if errors.As(err, &fix) && !kube.Unreachable(err) {
		return err
	}
	return nil
}

func manifestPhase(component string) string {
	if component == "etcd" {
		return "etcd local"
	}
	return "control-plane " + strings.TrimPrefix(component, "kube-")
}

// short returns the relevant part of an error for the progress of the wait.
func short(err error) string {
	var status apierrors.APIStatus
	if errors.As(err, &status) {
		return fmt.Sprintf("answers %d, not ready yet", status.Status().Code)
	}
	text := err.Error()
	for _, known := range []string{"connection refused", "no route to host", "EOF", "connection reset", "i/o timeout", "deadline exceeded"} {
		if strings.Contains(text, known) {
			return known
		}
	}
	return text
}
