package preflight

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/cri"
)

// commandLimit is how long a program that only prints something may take.
const commandLimit = 15 * time.Second

const (
	isPrivilegedUser = "IsPrivilegedUser"
	imagePull        = "ImagePull"
)

// inspection is one run of the checks. What several of them need is
// determined once, when the first check asks.
type inspection struct {
	*Task
	resumed bool // an earlier run of this node goes on
	runtime func() (cri.Status, error)
	kubelet func() (*version.Version, error)
}

func (t *Task) inspect(ctx context.Context, resumed bool) *inspection {
	return &inspection{
		Task: t, resumed: resumed,
		runtime: sync.OnceValues(func() (cri.Status, error) { return t.Runtime.Status(ctx) }),
		kubelet: sync.OnceValues(func() (*version.Version, error) { return t.kubeletVersion(ctx) }),
	}
}

// initChecks are the checks of an init, named as kubeadm v1.37 names them
// where it has the same.
func (i *inspection) initChecks() []faults.Check {
	list := []faults.Check{
		{Name: isPrivilegedUser, Run: i.privileged},
		{Name: "NumCPU", Run: i.cpus},
		{Name: "Mem", Run: i.memory},
		{Name: "KubernetesVersion", Run: i.newest},
		{Name: "ClockSane", Run: i.clock},
	}
	list = append(list, i.commonChecks()...)
	list = append(list, []faults.Check{
		{Name: "AdvertiseAddress", Run: i.advertised},
		{Name: "ControlPlaneEndpoint", Run: i.endpointResolves},
		{Name: "Firewalld", Run: i.firewall},
		{Name: "HTTPProxy", Run: i.proxied},
		{Name: "HTTPProxyCIDR", Run: i.proxiedSubnets},
	}...)
	list = append(list, i.portChecks(i.ports()...)...)
	list = append(list, i.manifestChecks()...)
	list = append(list, i.forwardingChecks()...)
	return append(list, i.etcdCheck())
}

// upgradeChecks are the checks of a node that exists.
func (i *inspection) upgradeChecks() []faults.Check {
	return []faults.Check{
		{Name: isPrivilegedUser, Run: i.privileged},
		{Name: "CRI", Run: i.runtimeReady},
		{Name: "ContainerRuntimeVersion", Run: i.runtimeVersion},
		{Name: "SystemVerification", Run: i.system},
		{Name: "KubeletVersion", Run: i.kubeletFits},
	}
}

// commonChecks are those of every kind of node.
func (i *inspection) commonChecks() []faults.Check {
	list := []faults.Check{
		{Name: "CRI", Run: i.runtimeReady},
		{Name: "ContainerRuntimeVersion", Run: i.runtimeVersion},
		{Name: "Swap", Run: i.swap},
		{Name: "SystemVerification", Run: i.system},
		{Name: "Hostname", Run: func(ctx context.Context) error { return errors.Join(i.hostname(ctx), i.endpointLasts(ctx)) }},
		{Name: "KubeletVersion", Run: i.kubeletFits},
		{Name: "Service-kubelet", Run: i.kubeletService},
	}
	list = append(list, i.environmentChecks()...)
	for _, tool := range []string{"losetup", "mount", "cp"} {
		list = append(list, faults.Check{Name: "FileExisting-" + tool, Run: func(ctx context.Context) error { return i.inPath(ctx, tool) }})
	}
	return list
}

// dashed is a path as kubeadm writes it into the name of a check.
func dashed(path string) string { return strings.ReplaceAll(path, "/", "-") }
