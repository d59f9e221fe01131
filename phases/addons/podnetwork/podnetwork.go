// Package podnetwork installs flannel as the pod network of a cluster that asks for it, and kube-router as its
// policy controller. It refuses to do so beside another pod network.
package podnetwork

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/ranges"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/kmod"
	"github.com/hactl/hactl/internal/node/cnifiles"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/runtimeconf"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// Flannel is the name by which users ask for it.
	Flannel = "flannel"
	// ConfigFile is the CNI configuration that flannel's pod writes on each node.
	ConfigFile = "/etc/cni/net.d/10-hactl-flannel.conflist"
)

// DefaultSubnet returns the addresses of pods in a cluster that names none.
func DefaultSubnet() netip.Prefix { return netip.MustParsePrefix("10.244.0.0/16") }

// Task is what the phases work from. ResetPhase needs only Host.
type Task struct {
	Host   host.Host
	API    kube.API
	Config *config.Init
	// Wanted says that the user has asked for the pod network.
	Wanted bool
	// Version is that of flannel, "" for the default.
	Version string
	// Routes is what the user has chosen, "" for nothing.
	Routes vxlanguard.Routes
	// Policies is about the policy controller.
	Policies Policies
	// Runtime, if set, says where CNI plugins must be, and which image of flannel this node has.
	Runtime cri.Runtime
}

// Phase is phase pod-network. It ends when this node is ready and CoreDNS runs.
func Phase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "pod-network", Title: "install flannel as the pod network",
		Flags: []string{
			"kubeconfig", "image-repository", "node-name", "pod-network", "flannel-version", "route-to-pods-from",
			"network-policies", "postpone-network-policies", "kube-router-version",
		},
		Writes: []string{
			"DaemonSet, ConfigMap and ServiceAccount kube-system/" + ObjectName,
			"ClusterRole, ValidatingAdmissionPolicy and their bindings " + ObjectName,
			"DaemonSet, ConfigMap, ServiceAccount, ClusterRole and its binding " + podparts.Policies.Object,
		},
		Skip: func(t *Task) string {
			if t.Wanted {
				return ""
			}
			return "not requested: --pod-network"
		},
		Observe: observe,
		Apply:   apply,
	}
}

func observe(ctx context.Context, t *Task) (workflow.State, error) {
	if err := t.checkCluster(); err != nil {
		return workflow.Missing, err
	}
	list, err := t.flannelObjects(ctx)
	if err != nil {
		return workflow.Missing, err
	}
	policies, err := t.planPolicies(ctx)
	if err != nil {
		return workflow.Missing, err
	}
	same, err := kube.MatchAll(ctx, t.API, t.Config.Timeouts.KubernetesAPI, slices.Concat(list, policies.record, policies.objects)...)
	if err != nil || !same || t.Config.DryRun {
		return workflow.DoneIf(same, err)
	}
	return workflow.DoneIf(t.pending(ctx) == "", nil)
}

func apply(ctx context.Context, t *Task) error {
	if err := t.checkAlone(ctx); err != nil {
		return err
	}
	list, err := t.flannelObjects(ctx)
	if err != nil {
		return err
	}
	policies, err := t.planPolicies(ctx)
	if err != nil {
		return err
	}
	if policies.leftOut != "" {
		workflow.Warn(ctx, "hactl does not enforce NetworkPolicies: "+policies.leftOut)
	}
	if err := kube.PutAll(ctx, t.API, t.Config.Timeouts.KubernetesAPI, policies.record...); err != nil {
		return err
	}
	list = append(list, policies.objects...)
	if err := kube.PutAll(ctx, t.API, t.Config.Timeouts.KubernetesAPI, list...); err != nil || t.Config.DryRun {
		return err
	}
	if err := t.await(ctx); err != nil {
		return err
	}
	t.warnOfPublicAddress(ctx)
	return nil
}

// Check is the preflight check PodNetwork.
func Check(t *Task) faults.Check {
	return faults.Check{Name: "PodNetwork", Run: func(ctx context.Context) error {
		return errors.Join(t.checkCluster(), t.checkAlone(ctx), t.checkMachine(ctx), t.checkPolicyKernel(ctx))
	}}
}

func (t *Task) checkCluster() error {
	switch c := &t.Config.Cluster; {
	case len(c.Networking.PodSubnets) == 0:
		return faults.CodeUsage.Fault("the cluster has no pod subnet", errors.New("flannel needs a range of addresses for each node"),
			"choose a pod network that assigns addresses itself, or create the cluster with --pod-network flannel")
	case c.ProxyDisabled:
		return faults.CodeUsage.Fault("flannel needs kube-proxy, which is disabled", nil,
			"leave --pod-network out, and install a pod network that replaces kube-proxy")
	}
	return nil
}

// checkAlone refuses a node that has another pod network.
func (t *Task) checkAlone(ctx context.Context) error {
	for _, name := range cnifiles.List(ctx, t.Host) {
		if name != path.Base(ConfigFile) {
			return faults.CodeUnsafe.Fault("this node has another pod network", fmt.Errorf("%s has %q", path.Dir(ConfigFile), name),
				"to keep it, leave --pod-network out", "if it is left from a previous cluster, remove that file")
		}
	}
	return nil
}

func (t *Task) checkMachine(ctx context.Context) error {
	const fix = "add --prepare, or run: hactl node prepare"
	var status cri.Status
	if t.Runtime != nil {
		status, _ = t.Runtime.Status(ctx) // another check reports the error
	}
	configured := filepath.SplitList(status.CNIDirs)
	for _, plugin := range []string{"bridge", "host-local", "portmap"} {
		found := nodefiles.Program(ctx, t.Host, plugin, append(configured, "/opt/cni/bin", "/usr/lib/cni", "/usr/libexec/cni"))
		if found == "" {
			return faults.CodePreflight.Fault("flannel needs the CNI plugin "+plugin+", which is not installed", nil, fix)
		}
		if fault := runtimeconf.Plugins(status, path.Dir(found)); fault != nil {
			return fault
		}
	}
	if kmod.Lacks(ctx, t.Host, "vxlan") {
		return faults.CodePreflight.Fault("flannel needs the kernel module vxlan, which is not installed", nil, kmod.ExtraPackages)
	}
	for _, c := range t.Config.Cluster.Ranges().Compare(t.Config.Machines()) {
		if own := t.Config.Local.Address; c.Field == ranges.Pods && c.Range.Contains(own) {
			return faults.CodePreflight.Fault(fmt.Sprintf("the pod subnet %s overlaps the network of this node, %s", c.Range, own),
				errors.New("flannel's routes would cut the nodes off from each other"), c.Fix()+" (--pod-network-cidr)")
		}
	}
	if !nodefiles.Any(ctx, t.Host, "/proc/sys/net/bridge") {
		return faults.CodePreflight.Fault("flannel needs the kernel module br_netfilter, which is not loaded", nil, fix)
	}
	return nil
}

// ResetPhase removes flannel from a node whose pods are gone. With the old configuration, the
// node would give pods in its next cluster addresses of this one.
func ResetPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "remove-pod-network", Title: "remove flannel's configuration and devices", Hidden: true,
		Writes: []string{ConfigFile},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			// A node that still has its kubeconfig was not cleaned up, and may have pods.
			hasRemains := nodefiles.Any(ctx, t.Host, ConfigFile, vxlanguard.RecordFile, netpolicy.RulesFile)
			return workflow.DoneIf(!hasRemains || nodefiles.Any(ctx, t.Host, nodefiles.Conf("kubelet.conf")), nil)
		},
		Apply: func(ctx context.Context, t *Task) error {
			for _, device := range []string{"cni0", "flannel.1", "flannel-v6.1"} {
				if !nodefiles.Any(ctx, t.Host, "/sys/class/net/"+device) {
					continue
				}
				if _, err := t.Host.Exec(ctx, "ip", "link", "delete", device); err != nil {
					workflow.Warn(ctx, fmt.Sprintf("the device %s stays until the next boot: %v", device, err))
				}
			}
			if err := removePolicyRules(ctx, t.Host); err != nil {
				return err
			}
			removeGuard(ctx, t.Host)
			return t.Host.RemoveAll(ctx, ConfigFile, vxlanguard.LinkFile, vxlanguard.RecordFile)
		},
	}
}
