package flagcheck

import (
	"cmp"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
)

// oneNodeFlags are the flags whose value is right on one node only; of those that
// are false, only a value with an address of one node is.
var oneNodeFlags = map[string]map[string]bool{
	apiServer:         {"advertise-address": true, "bind-address": false},
	controllerManager: {"bind-address": false},
	scheduler:         {"bind-address": false},
	etcdMember: {
		"name": true, "initial-cluster": true, "initial-advertise-peer-urls": false, "advertise-client-urls": false,
		"listen-client-urls": false, "listen-peer-urls": false, "listen-metrics-urls": false,
	},
}

// oneNode reports arguments in the configuration of all control planes that are
// right on one of them only. Patches are each node's own.
func (j *judge) oneNode(pod *corev1.Pod) {
	_, args := j.arguments(pod.Name)
	for _, a := range args {
		always, known := oneNodeFlags[pod.Name][a.Name]
		if !known || !always && !hasNodeAddress(a.Value) {
			continue
		}
		report := j.warning
		if !j.Joining && !j.Config.Cluster.ControlPlaneEndpoint.IsZero() {
			report = j.problem
		}
		fix := "remove it, or write it in a patch of " + pod.Name + ", which is for one node (patches.directory)"
		if strings.HasPrefix(a.Name, "advertise") || strings.HasPrefix(a.Name, "initial-advertise") {
			fix = "remove it and set localAPIEndpoint.advertiseAddress, or write it in a patch of " + pod.Name + " (patches.directory)"
		}
		at, _ := j.given(pod.Name, a.Name)
		report(at, fix, "%s=%s is right on one node only, but every control plane gets this argument", a.Name, a.Value)
	}
}

// hasNodeAddress says whether a list of addresses or URLs has the address of a
// machine: neither loopback nor unspecified.
func hasNodeAddress(value string) bool {
	return slices.ContainsFunc(strings.Split(value, ","), func(s string) bool {
		if u, err := url.Parse(s); err == nil && u.Host != "" {
			s = u.Hostname()
		}
		a, err := netip.ParseAddr(s)
		return err == nil && !a.IsLoopback() && !a.IsUnspecified()
	})
}

// fields compares flags with the fields that they repeat.
func (j *judge) fields(pod *corev1.Pod) {
	c := &j.Config.Cluster
	for _, f := range []struct{ pod, flag, field, want, why string }{
		{apiServer, "service-cluster-ip-range", "networking.serviceSubnet", config.Join(c.Networking.ServiceSubnets), "the API server's certificate and the address of the cluster's DNS are derived from it"},
		{controllerManager, "service-cluster-ip-range", "networking.serviceSubnet", config.Join(c.Networking.ServiceSubnets), "the API server takes it from there"},
		{controllerManager, "cluster-cidr", "networking.podSubnet", config.Join(c.Networking.PodSubnets), "kube-proxy takes it from there"},
		{apiServer, "secure-port", "localAPIEndpoint.bindPort", strconv.Itoa(int(j.Config.Local.Port)), "the health checks and the kubeconfig files use that port"},
		{apiServer, "etcd-servers", "etcd", flagOf(j.plain(apiServer), "etcd-servers"), "hactl runs and checks the etcd of that field"},
	} {
		got, ok := lastFlag(pod, f.flag)
		if f.pod != pod.Name || !ok || same(got, f.want) {
			continue
		}
		at, _ := j.given(pod.Name, f.flag)
		j.warning(at, "write it in "+f.field, "%s is %s, but %s is %s; %s", f.flag, got, f.field, cmp.Or(f.want, "not set"), f.why)
	}
	j.certificatePaths(pod)
}

// certificatePaths reports arguments that replace a file of certificatesDir, which
// hactl creates, checks and renews.
func (j *judge) certificatePaths(pod *corev1.Pod) {
	dirs := []string{j.Config.Cluster.CertificatesDir + "/", config.KubernetesDir + "/"}
	for _, f := range flags(j.plain(pod.Name)) {
		own := slices.ContainsFunc(dirs, func(d string) bool { return strings.HasPrefix(f.value, d) })
		got, ok := lastFlag(pod, f.name)
		if !own || !ok || got == f.value || got == "" {
			continue
		}
		at, _ := j.given(pod.Name, f.name)
		j.warning(at, "set certificatesDir, or keep "+got+" valid yourself",
			"%s is %s; hactl creates and checks %s instead", f.name, got, f.value)
	}
}

func flagOf(pod *corev1.Pod, name string) string {
	value, _ := lastFlag(pod, name)
	return value
}

func lastFlag(pod *corev1.Pod, name string) (string, bool) {
	for _, f := range slices.Backward(flags(pod)) {
		if f.name == name {
			return f.value, true
		}
	}
	return "", false
}

// same compares lists of ranges or other values.
func same(a, b string) bool {
	canonical := func(s string) string {
		list := strings.Split(s, ",")
		for i, part := range list {
			if p, err := netip.ParsePrefix(strings.TrimSpace(part)); err == nil {
				list[i] = p.Masked().String()
			}
		}
		return strings.Join(list, ",")
	}
	return canonical(a) == canonical(b)
}

// readsFile reports whether a flag names a file that must exist at the start:
// "audit-policy-file" and "encryption-provider-config", not "audit-log-path".
func readsFile(flag string) bool {
	return strings.HasSuffix(flag, "file") || strings.HasSuffix(flag, "config") ||
		slices.Contains([]string{"kubelet-certificate-authority", "kubelet-client-certificate", "kubelet-client-key"}, flag)
}

// read returns the files that the user's arguments and patches make a component
// read.
func (n *Node) read(pod *corev1.Pod) []flag {
	plain := flags(n.plain(pod.Name))
	return slices.DeleteFunc(flags(pod), func(f flag) bool {
		own := slices.ContainsFunc(plain, func(p flag) bool { return p.value == f.value })
		return own || !readsFile(f.name) || !path.IsAbs(f.value)
	})
}

// files reports files that no volume brings into the container.
func (j *judge) files(pod *corev1.Pod) {
	for _, f := range j.read(pod) {
		if _, ok := hostPath(pod, f.value); !ok {
			at, _ := j.given(pod.Name, f.name)
			list, _ := j.arguments(pod.Name)
			fix := "mount it with " + strings.Replace(list, "extraArgs", "extraVolumes", 1)
			if pod.Name == etcdMember {
				fix = "mount it with a patch of etcd"
			}
			j.warning(at, fix, "%s=%s: no volume brings this file into the container, so %s does not find it", f.name, f.value, pod.Name)
		}
	}
}

// NeededFiles returns the paths of the machine without which a component does not
// start: the volumes that the kubelet does not create, and what the user's
// arguments read.
func (n *Node) NeededFiles() []string {
	var list []string
	add := func(file string) {
		if file != "" && !slices.Contains(list, file) {
			list = append(list, file)
		}
	}
	for _, pod := range n.Pods {
		for _, v := range pod.Spec.Volumes {
			if v.HostPath == nil || v.HostPath.Type == nil {
				continue
			}
			switch *v.HostPath.Type {
			case corev1.HostPathUnset, corev1.HostPathDirectoryOrCreate, corev1.HostPathFileOrCreate:
			default:
				add(v.HostPath.Path)
			}
		}
		for _, f := range n.read(pod) {
			file, _ := hostPath(pod, f.value)
			add(file)
		}
	}
	return list
}
