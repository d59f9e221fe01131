// Package flagcheck judges what the components of a node will be started with: its
// finished static pods and the configurations of its kubelet and of kube-proxy. It
// reads nothing but its input.
package flagcheck

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	kubelet "k8s.io/kubelet/config/v1beta1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release/options"
	"github.com/hactl/hactl/templates/staticpod"
)

// Node is what the components of one node will be started with.
type Node struct {
	Config *config.Init
	// Pods are the static pods with their patches. Plain are the same pods as they
	// would be without the user's arguments and patches.
	Pods, Plain []*corev1.Pod
	// Kubelet is the kubelet's configuration with its patches.
	Kubelet *kubelet.KubeletConfiguration
	// Joining says that the cluster exists. Its kube-proxy runs already, and its
	// configuration was accepted.
	Joining bool
}

// Findings are what was found. With Problems, a component does not start or loses
// data; Warnings are probably mistakes.
type Findings struct{ Problems, Warnings []config.Problem }

// The static pods.
const (
	apiServer         = "kube-apiserver"
	controllerManager = "kube-controller-manager"
	scheduler         = "kube-scheduler"
	etcdMember        = "etcd"
)

// Judge returns what is wrong with the node's components.
func (n *Node) Judge() Findings {
	j := &judge{Node: n}
	for _, pod := range n.Pods {
		j.knowsFlags(pod)
		j.gates(pod)
		j.oneNode(pod)
		j.fields(pod)
		j.files(pod)
		switch pod.Name {
		case apiServer:
			j.family(pod)
			j.serviceSize(pod)
		case controllerManager:
			j.nodeMasks(pod)
		case etcdMember:
			j.data(pod)
		}
	}
	j.kubelet()
	if !n.Joining && !n.Config.Cluster.ProxyDisabled {
		j.kubeProxy()
	}
	return j.Findings
}

type judge struct {
	*Node
	Findings
}

func (j *judge) problem(at, fix, format string, args ...any) {
	j.Problems = append(j.Problems, config.Problem{Path: at, What: fmt.Sprintf(format, args...), Fix: fix})
}

func (j *judge) warning(at, fix, format string, args ...any) {
	j.Warnings = append(j.Warnings, config.Problem{Path: at, What: fmt.Sprintf(format, args...), Fix: fix})
}

// refuseNew reports a problem of a new cluster. The control planes of one that exists
// run with it: their components may be others than the published ones.
func (j *judge) refuseNew(at, fix, format string, args ...any) {
	if j.Joining {
		j.warning(at, fix, format, args...)
		return
	}
	j.problem(at, fix, format, args...)
}

// arguments returns the user's arguments of a static pod, and their path.
func (n *Node) arguments(pod string) (string, []config.Arg) {
	c := &n.Config.Cluster
	switch pod {
	case apiServer:
		return "apiServer.extraArgs", c.APIServer.ExtraArgs
	case controllerManager:
		return "controllerManager.extraArgs", c.ControllerManager.ExtraArgs
	case scheduler:
		return "scheduler.extraArgs", c.Scheduler.ExtraArgs
	}
	if c.Etcd.Local == nil {
		return "etcd.local.extraArgs", nil
	}
	return "etcd.local.extraArgs", c.Etcd.Local.ExtraArgs
}

// given returns the path of the user's argument for the flag. Ok is false if the
// flag comes from hactl or a patch; at is then what they change.
func (n *Node) given(pod, flag string) (at string, ok bool) {
	list, args := n.arguments(pod)
	for i, a := range slices.Backward(args) {
		if a.Name == flag {
			return fmt.Sprintf("%s[%d]", list, i), true
		}
	}
	return "static pod " + pod, false
}

// plain returns the pod of this name as hactl makes it by itself, or an empty one.
func (n *Node) plain(name string) *corev1.Pod {
	for _, p := range n.Plain {
		if p.Name == name {
			return p
		}
	}
	return &corev1.Pod{}
}

// flag is a flag of a command line.
type flag struct{ name, value string }

// flags returns the flags of the pod's own container, in their order.
func flags(pod *corev1.Pod) []flag {
	var list []flag
	for _, c := range pod.Spec.Containers {
		if c.Name != pod.Name {
			continue
		}
		for _, arg := range slices.Concat(c.Command, c.Args) {
			if rest, ok := strings.CutPrefix(arg, "--"); ok {
				name, value, _ := strings.Cut(rest, "=")
				list = append(list, flag{name, value})
			}
		}
	}
	return list
}

// family compares the API server's address with the first service range
// (kube-apiserver v1.37, app/options/validation.go,
// validatePublicIPServiceClusterIPRangeIPFamilies).
func (j *judge) family(pod *corev1.Pod) {
	if reconciler, _ := staticpod.Flag(pod, "endpoint-reconciler-type"); reconciler == "none" {
		return
	}
	address, _ := staticpod.Flag(pod, "advertise-address")
	ranges, _ := staticpod.Flag(pod, "service-cluster-ip-range")
	first, _, _ := strings.Cut(ranges, ",")
	a, err := netip.ParseAddr(address)
	service, err2 := netip.ParsePrefix(first)
	if err != nil || err2 != nil || a.Is4() == service.Addr().Is4() {
		return
	}
	at, ok := j.given(apiServer, "advertise-address")
	if !ok {
		at = "localAPIEndpoint.advertiseAddress"
	}
	fix := "use an " + familyOf(service.Addr()) + " address"
	if second := j.Config.Cluster.Networking.ServiceSubnets; len(second) > 1 {
		fix += ", or write the " + familyOf(a) + " range first in networking.serviceSubnet and networking.podSubnet"
	} else {
		fix += ", or an " + familyOf(a) + " range in networking.serviceSubnet"
	}
	j.problem(at, fix, "%s is an %s address, but the first service range, %s, is %s; kube-apiserver does not start, because the two must be of one family",
		a, familyOf(a), service, familyOf(service.Addr()))
}

// serviceSize refuses a service range that the API server's earlier allocator cannot hold. That
// one is in use as long as the gate of its successor can be turned off (KEP-1880).
func (j *judge) serviceSize(pod *corev1.Pod) {
	const gate, maxHostBits = "MultiCIDRServiceAllocator", 20
	known, ok := options.Of(apiServer, j.version(pod))
	gates := flagOf(pod, "feature-gates")
	chosen := strings.Contains(gates, gate) || strings.Contains(gates, "DisableAllocatorDualWrite")
	if !ok || chosen || known.RefusesGate(gate, false) != "" {
		return
	}
	for text := range strings.SplitSeq(flagOf(pod, "service-cluster-ip-range"), ",") {
		if p, err := netip.ParsePrefix(text); err == nil && p.Addr().BitLen()-p.Bits() > maxHostBits {
			j.refuseNew("networking.serviceSubnet", fmt.Sprintf("use a /%d or a smaller range", p.Addr().BitLen()-maxHostBits),
				"%s is too large; kube-apiserver %s does not start with it", p, j.version(pod))
		}
	}
}

func familyOf(a netip.Addr) string {
	if a.Is4() {
		return "IPv4"
	}
	return "IPv6"
}

// nodeMasks compares the sizes of the nodes' ranges with the families of the
// cluster's range (kube-controller-manager v1.37, app/core.go, setNodeCIDRMaskSizes).
func (j *judge) nodeMasks(pod *corev1.Pod) {
	if allocates, _ := staticpod.Flag(pod, "allocate-node-cidrs"); allocates != "true" {
		return
	}
	value, _ := staticpod.Flag(pod, "cluster-cidr")
	ranges := strings.Split(value, ",")
	both, six := len(ranges) > 1, strings.Contains(ranges[0], ":")
	const size, size4, size6 = "node-cidr-mask-size", "node-cidr-mask-size-ipv4", "node-cidr-mask-size-ipv6"
	set := func(name string) bool {
		v, ok := staticpod.Flag(pod, name)
		return ok && v != "0"
	}
	refuse := func(name, fix, why string) {
		at, _ := j.given(controllerManager, name)
		j.problem(at, fix, "%s is not allowed %s; kube-controller-manager does not start", name, why)
	}
	switch {
	case both && set(size):
		refuse(size, "use "+size4+" and "+size6, "with IPv4 and IPv6 pod subnets")
	case set(size) && (set(size4) || set(size6)):
		refuse(size, "remove it, or the sizes of the families", "together with the size of a family")
	case !both && !set(size) && six && set(size4):
		refuse(size4, "use "+size6, "if the only pod subnet is IPv6")
	case !both && !set(size) && !six && set(size6):
		refuse(size6, "use "+size4, "if the only pod subnet is IPv4")
	}
}

// data requires that etcd writes its data into a directory of the machine.
func (j *judge) data(pod *corev1.Pod) {
	fields := map[string]string{
		"data-dir": "remove the argument and set etcd.local.dataDir, which also mounts the directory",
		"wal-dir":  "use a directory below etcd.local.dataDir, which is mounted",
	}
	for _, name := range []string{"data-dir", "wal-dir"} {
		dir, ok := staticpod.Flag(pod, name)
		if !ok || dir == "" {
			continue
		}
		if _, mounted := hostPath(pod, dir); !mounted {
			at, _ := j.given(etcdMember, name)
			j.problem(at, fields[name], "%s is %s, which is not mounted from the machine; etcd would write into its container and lose the data with it", name, dir)
		}
	}
}

// SigningFile returns the machine's file with the certificate that the controller
// manager signs requests for certificates with, or "" if it signs none.
func (n *Node) SigningFile() string {
	for _, pod := range n.Pods {
		if inside := flagOf(pod, "cluster-signing-cert-file"); pod.Name == controllerManager && inside != "" {
			file, _ := hostPath(pod, inside)
			return file
		}
	}
	return ""
}

// ServerFile returns the machine's path of a file in the API server's container, "" if no volume brings it there.
// Runs is false if the node has no API server.
func (n *Node) ServerFile(inside string) (file string, runs bool) {
	for _, pod := range n.Pods {
		if pod.Name == apiServer {
			file, _ = hostPath(pod, inside)
			return file, true
		}
	}
	return "", false
}

// SignsWith returns why the controller manager ends with this signing file
// (kubernetes v1.37, pkg/controller/certificates/signer/ca_provider.go).
func SignsWith(file string, data []byte) []config.Problem {
	bundle, err := certs.ParseCerts(data)
	if err != nil || len(bundle) < 2 {
		return nil
	}
	return []config.Problem{{
		Path: file, What: fmt.Sprintf("has %d certificates; kube-controller-manager only signs with a file that has one, and ends", len(bundle)),
		Fix: "write the certificate that ca.key belongs to into a file of its own, such as " + path.Join(path.Dir(file), "ca-signing.crt") +
			", on every control plane, and name it in controllerManager.extraArgs: cluster-signing-cert-file",
	}}
}

// hostPath returns the path on the machine of a path in the component's
// container. Ok is false if no volume of the machine is mounted there.
func hostPath(pod *corev1.Pod, inside string) (file string, ok bool) {
	best := -1
	for _, c := range pod.Spec.Containers {
		for _, m := range c.VolumeMounts {
			at := path.Clean(m.MountPath)
			rest, below := strings.CutPrefix(path.Clean(inside)+"/", strings.TrimSuffix(at, "/")+"/")
			if c.Name != pod.Name || !below || len(at) <= best {
				continue
			}
			best, file, ok = len(at), "", true
			for _, v := range pod.Spec.Volumes {
				if v.Name == m.Name && v.HostPath != nil {
					file = path.Join(v.HostPath.Path, m.SubPath, rest)
				}
			}
		}
	}
	return file, ok
}
