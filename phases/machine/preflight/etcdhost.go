package preflight

import (
	"context"
	"errors"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/workflow"
)

// etcdMetricsPort is where etcd serves its health (kubeadm v1.37,
// constants.go).
const etcdMetricsPort = 2381

// EtcdHostPhase is the first phase of a host that is to run etcd and no
// Kubernetes. Its failure is a *Report. Of Task it needs Host, NodeName,
// AdvertiseAddress and EtcdDataDir; with Images, which a kubelet is to run,
// also Runtime.
func EtcdHostPhase() workflow.Phase[Task] {
	p := phase("check that this machine can become an etcd host", (*inspection).etcdHostChecks, "data-dir", "runtime", "cri-socket", "image-repository")
	p.Reads = []string{"the machine", "the container runtime, if etcd is to run in it"}
	return p
}

func (i *inspection) etcdHostChecks() []faults.Check {
	list := []faults.Check{
		{Name: isPrivilegedUser, Run: i.privileged},
		{Name: "ClockSane", Run: i.clock},
		{Name: "AdvertiseAddress", Run: i.etcdAddress},
		{Name: "Firewalld", Run: i.etcdFirewall},
		{Name: "DirAvailable-" + dashed(i.EtcdDataDir), Run: i.etcdRoom},
	}
	ports := i.etcdPorts()
	list = append(list, i.portChecks(append(ports, port{number: etcdMetricsPort, component: "etcd", on: ports[0].on[1:]})...)...)
	if len(i.Images) == 0 {
		return list
	}
	return append(list, []faults.Check{
		{Name: "CRI", Run: i.runtimeReady},
		{Name: "Swap", Run: i.swap},
		{Name: "SystemVerification", Run: i.system},
		{Name: "Service-kubelet", Run: i.kubeletService},
	}...)
}

// etcdAddress is advertised, in the words of etcd hosts.
func (t *Task) etcdAddress(ctx context.Context) error {
	return withFixes(t.advertised(ctx), func(faults.Fixes) faults.Fixes {
		return faults.Words("use one that it has: --advertise-address ADDRESS; to see them: ip address")
	})
}

// etcdRoom is empty, in the words of etcd hosts.
func (i *inspection) etcdRoom(ctx context.Context) error {
	return withFixes(i.empty(ctx), func(fixes faults.Fixes) faults.Fixes {
		// The first of two is hactl reset, which is not for etcd hosts.
		return fixes[len(fixes)-1:].And("or use another directory: --data-dir DIR")
	})
}

// withFixes replaces the fixes of a fault.
func withFixes(err error, fixes func(faults.Fixes) faults.Fixes) error {
	var f *faults.Fault
	if errors.As(err, &f) {
		f.Fixes = fixes(f.Fixes)
	}
	return err
}

func (t *Task) etcdFirewall(ctx context.Context) error {
	return firewall.Check(ctx, t.Host, "etcd", firewall.TCP(etcdClientPort), firewall.TCP(etcdPeerPort))
}
