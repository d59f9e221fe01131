// Package cri is the port to the container runtime, by version 1 of the
// Container Runtime Interface. It reads images and containers, pulls images,
// stops containers, and removes Pods. It never starts a container: the kubelet
// does.
package cri

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// Runtime is one container runtime. All methods are safe for concurrent use.
//
// The error is a *SocketError if the runtime cannot be reached.
type Runtime interface {
	// Status reports whether the runtime can run containers.
	Status(ctx context.Context) (Status, error)
	// ImageExists reports whether the image is on the machine. The name is as
	// in a Pod ("registry.k8s.io/pause:3.10.2").
	ImageExists(ctx context.Context, image string) (bool, error)
	// PullImage pulls the image, even if it is on the machine, and returns
	// when it is there. It has no timeout of its own.
	PullImage(ctx context.Context, image string) error
	// Containers lists the containers that match the filter, including exited
	// ones, by namespace, pod and name, the newest of each first.
	Containers(ctx context.Context, f Filter) ([]Container, error)
	// Logs returns at most the last lines of the container's standard output
	// and standard error, oldest first. A container without a log gives an
	// error with errors.Is(err, fs.ErrNotExist).
	Logs(ctx context.Context, c Container, lines int) ([]string, error)
	// StopContainer stops the container, and kills it if it has not exited after
	// the grace period, in whole seconds. It is not an error if the container has
	// exited or does not exist.
	StopContainer(ctx context.Context, id string, grace time.Duration) error
	Sandboxes
}

// Condition is a condition of a runtime.
type Condition struct {
	Met     bool
	Reason  string // "" or one word
	Message string // "" or a sentence for people
}

// Status is the status of a runtime.
type Status struct {
	// Runtime is met if basic containers can run.
	Runtime Condition
	// CgroupDriver is "systemd" or "cgroupfs", or "" if the runtime does not
	// report it (CRI method RuntimeConfig, KEP-4033).
	CgroupDriver string
	// SandboxImage is the pause image in the runtime's configuration, or "" if the
	// runtime does not report it.
	SandboxImage string
	// ConfiguredDriver is the cgroup driver in containerd's configuration, "" if it is not known.
	ConfiguredDriver string
	// CNIDirs are the directories in which containerd looks for CNI plugins, separated by colons;
	// "" if they are not known.
	CNIDirs string
}

// Filter selects containers. An empty field matches all.
type Filter struct {
	Namespace string
	Pod       string
	Name      string // of the container within its Pod
}

// State is the state of a container.
type State string

// The states of a container.
const (
	Created State = "created"
	Running State = "running"
	Exited  State = "exited"
	Unknown State = "unknown"
)

// Container is one attempt to run a container of a Pod.
type Container struct {
	ID        string
	Namespace string
	Pod       string
	PodUID    string // a static pod has another one after its manifest changed
	Name      string
	State     State
	// Attempt counts the earlier attempts: 2 means restarted twice.
	Attempt int
	// ExitCode is valid only if State is Exited.
	ExitCode  int
	CreatedAt time.Time
	// LogPath is the file of the container's log, "" if it has none.
	LogPath string
}

// The labels that the kubelet gives to the containers of Pods
// (k8s.io/kubelet pkg/types/labels.go).
const (
	labelNamespace = "io.kubernetes.pod.namespace"
	labelPod       = "io.kubernetes.pod.name"
	labelUID       = "io.kubernetes.pod.uid"
	labelName      = "io.kubernetes.container.name"
)

// labels returns the filter as labels of the CRI.
func (f Filter) labels() map[string]string {
	m := map[string]string{}
	for label, value := range map[string]string{labelNamespace: f.Namespace, labelPod: f.Pod, labelName: f.Name} {
		if value != "" {
			m[label] = value
		}
	}
	return m
}

// Sandboxes are the Pod sandboxes of a runtime. A Pod has one for each time that
// it was started.
type Sandboxes interface {
	// Sandboxes lists the sandboxes that the kubelet created, including stopped
	// ones, by namespace and pod, the newest of each first. Sandboxes of other
	// users of the runtime are left out.
	Sandboxes(ctx context.Context) ([]Sandbox, error)
	// StopSandbox kills the sandbox's containers and removes its network. If
	// the network plugin fails, it returns an error but has stopped the
	// containers. It is not an error if the sandbox does not exist. It has no
	// timeout of its own.
	StopSandbox(ctx context.Context, id string) error
	// RemoveSandbox removes the sandbox with its containers. It is not an error
	// if the sandbox does not exist. It has no timeout of its own.
	RemoveSandbox(ctx context.Context, id string) error
}

// Sandbox is the environment of the containers of one Pod.
type Sandbox struct {
	ID        string
	Namespace string
	Pod       string
	PodUID    string
	// Ready is set until the sandbox is stopped.
	Ready     bool
	CreatedAt time.Time
}

// SandboxAction is an action on a sandbox.
type SandboxAction string

// The actions.
const (
	Stop   SandboxAction = "stop"
	Remove SandboxAction = "remove"
)

// Name returns the Pod's namespace and name, separated by a slash.
func (s Sandbox) Name() string { return s.Namespace + "/" + s.Pod }

// SortSandboxes sorts the sandboxes in the order of Sandboxes.
func SortSandboxes(list []Sandbox) {
	slices.SortFunc(list, func(a, b Sandbox) int {
		return cmp.Or(
			cmp.Compare(a.Namespace, b.Namespace),
			cmp.Compare(a.Pod, b.Pod),
			b.CreatedAt.Compare(a.CreatedAt),
			cmp.Compare(a.ID, b.ID),
		)
	})
}

// SortContainers sorts the containers in the order of Runtime.Containers.
func SortContainers(list []Container) {
	slices.SortFunc(list, func(a, b Container) int {
		return cmp.Or(
			cmp.Compare(a.Namespace, b.Namespace),
			cmp.Compare(a.Pod, b.Pod),
			cmp.Compare(a.Name, b.Name),
			b.CreatedAt.Compare(a.CreatedAt),
			cmp.Compare(b.Attempt, a.Attempt),
			cmp.Compare(a.ID, b.ID),
		)
	})
}
