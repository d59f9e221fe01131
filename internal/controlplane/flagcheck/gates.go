package flagcheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/kubeletkeys"
	"github.com/hactl/hactl/config/release/options"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/templates/staticpod"
)

// unknownFlag returns why a component refuses the flag, and what may be meant; or "".
func unknownFlag(known options.Set, name string) (why, fix string) {
	if known.HasFlag(name) {
		return "", ""
	}
	fix = "remove it"
	stable, experimental := strings.CutPrefix(name, "experimental-")
	switch near := kubeadm.Nearest(name, known.Flags); {
	case experimental && known.HasFlag(stable):
		fix = "write " + stable
	case known.HasFlag("experimental-" + name):
		fix = "write experimental-" + name
	case near != "":
		fix = "did you mean " + near + "?"
	}
	return "unknown flag: --" + name, fix
}

// version returns that of a static pod's program.
func (j *judge) version(pod *corev1.Pod) string {
	if pod.Name == etcdMember {
		return cmp.Or(roster.Tag(staticpod.Main(pod).Image), j.Config.Cluster.EtcdTag())
	}
	return j.Config.Cluster.Version
}

// knowsFlags judges the names of the user's flags of a static pod.
func (j *judge) knowsFlags(pod *corev1.Pod) {
	known, ok := options.Of(pod.Name, j.version(pod))
	if !ok {
		return
	}
	plain := flags(j.plain(pod.Name))
	seen := map[string]bool{}
	for _, f := range flags(pod) {
		if slices.Contains(plain, f) || seen[f.name] {
			continue
		}
		seen[f.name] = true
		if why, fix := unknownFlag(known, f.name); why != "" {
			at, _ := j.given(pod.Name, f.name)
			j.refuseNew(at, fix, "%s %s does not start with it: %s", pod.Name, j.version(pod), why)
		}
	}
}

// gates judges --feature-gates of a static pod.
func (j *judge) gates(pod *corev1.Pod) {
	value, ok := lastFlag(pod, "feature-gates")
	_, emulated := lastFlag(pod, "emulated-version")
	known, _ := options.Of(pod.Name, j.version(pod))
	if !ok || emulated || !known.HasFlag("feature-gates") {
		return
	}
	at, _ := j.given(pod.Name, "feature-gates")
	var bare, prefixed string // a gate of each form
	for _, part := range strings.Split(value, ",") {
		name, text, ok := strings.Cut(strings.TrimSpace(part), "=")
		if component, rest, found := strings.Cut(name, ":"); found {
			if component != "kube" {
				continue
			}
			name, prefixed = rest, part
		} else if name != "" {
			bare = part
		}
		if name == "" {
			continue
		}
		enabled, err := strconv.ParseBool(text)
		why := ""
		if !ok || err != nil {
			why = fmt.Sprintf("invalid value of %s: %q", name, text)
		} else {
			why = known.RefusesGate(name, enabled)
		}
		if why != "" {
			j.refuseNew(at, "remove "+name, "%s %s does not start with it: %s", pod.Name, j.version(pod), why)
		}
	}
	if bare != "" && prefixed != "" {
		j.refuseNew(at, "write all gates with kube:, or all without", "%s %s does not start with it: it has %s without a prefix and %s with one", pod.Name, j.version(pod), bare, prefixed)
	}
}

// The paths of component configurations begin with their kinds.
const (
	kubeletPath   = "KubeletConfiguration."
	kubeProxyPath = "KubeProxyConfiguration."
)

// proxyModes are those of Linux (kubernetes v1.37.1,
// pkg/proxy/apis/config/validation/validation.go).
var proxyModes = []string{"", "iptables", "ipvs", "nftables"}

func (j *judge) kubeProxy() {
	p := &j.Config.Cluster.KubeProxy
	if !slices.Contains(proxyModes, string(p.Mode)) {
		j.problem(kubeProxyPath+"mode", "use nftables, iptables or ipvs", "%q is not a mode of kube-proxy, which does not start with it", p.Mode)
	}
	known, ok := options.Of("kube-proxy", j.Config.Cluster.Version)
	if !ok {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(p.FeatureGates)) {
		if why := known.RefusesGate(name, p.FeatureGates[name]); why != "" {
			j.problem(kubeProxyPath+"featureGates."+name, "remove it", "kube-proxy %s does not start with it: %s", j.Config.Cluster.Version, why)
		}
	}
}

// signals are the kubelet's eviction signals (kubernetes v1.37.1,
// pkg/kubelet/eviction/api/types.go).
var signals = []string{
	"memory.available", "nodefs.available", "nodefs.inodesFree", "imagefs.available", "imagefs.inodesFree",
	"containerfs.available", "containerfs.inodesFree", "allocatableMemory.available", "pid.available",
}

// kubelet judges the kubelet's configuration. The kubelet of this machine may be
// older than the cluster and know other gates.
func (j *judge) kubelet() {
	k := j.Kubelet
	if k == nil {
		return
	}
	j.kubeletKeys()
	if d := k.CgroupDriver; d != "" && d != "systemd" && d != "cgroupfs" {
		j.warning(kubeletPath+"cgroupDriver", "use systemd or cgroupfs", "%q is not a cgroup driver; the kubelet only starts if the container runtime says which one to use", d)
	}
	for _, list := range []struct {
		field  string
		values map[string]string
	}{
		{"evictionHard", k.EvictionHard}, {"evictionSoft", k.EvictionSoft},
		{"evictionSoftGracePeriod", k.EvictionSoftGracePeriod}, {"evictionMinimumReclaim", k.EvictionMinimumReclaim},
	} {
		for _, name := range slices.Sorted(maps.Keys(list.values)) {
			if !slices.Contains(signals, name) {
				j.problem(kubeletPath+list.field+"."+name, "use one of "+strings.Join(signals, ", "), "%q is not an eviction signal; the kubelet does not start with it", name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(k.EvictionSoft)) {
		if _, ok := k.EvictionSoftGracePeriod[name]; !ok && slices.Contains(signals, name) {
			j.problem(kubeletPath+"evictionSoft."+name, "set evictionSoftGracePeriod."+name, "has no grace period; the kubelet does not start without one")
		}
	}
	known, ok := options.Of("kubelet", j.Config.Cluster.Version)
	if !ok {
		return
	}
	for i, a := range j.Config.Node.KubeletArgs {
		if why, fix := unknownFlag(known, a.Name); why != "" {
			j.warning(fmt.Sprintf("nodeRegistration.kubeletExtraArgs[%d]", i), fix, "a kubelet %s does not start with it: %s", j.Config.Cluster.Version, why)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(k.FeatureGates)) {
		if why := known.RefusesGate(name, k.FeatureGates[name]); why != "" {
			j.warning(kubeletPath+"featureGates."+name, "remove it", "a kubelet %s does not start with it: %s", j.Config.Cluster.Version, why)
		}
	}
}

// kubeletKeys holds the algorithms that a patch sets to the rules for those of the configuration.
func (j *judge) kubeletKeys() {
	patched := j.Config.Cluster
	_, patched.KubeletKeys = kubeletkeys.Split(*j.Kubelet)
	if patched.KubeletKeys == j.Config.Cluster.KubeletKeys {
		return
	}
	known := j.Config.Cluster.Validate()
	for _, p := range patched.Validate() {
		if !slices.Contains(known, p) {
			j.problem(kubeletPath+p.Path, p.Fix, "%s", p.What)
		}
	}
}
