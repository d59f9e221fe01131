package spec

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/templates/staticpod"
)

// maxEntries is the limit of each list or map of settings.
const maxEntries = 256

// fixedSysctls have the only values that work on a node. The kubelet sets all but the first two
// whenever it starts (kubernetes v1.37, pkg/kubelet/cm/container_manager_linux.go).
var fixedSysctls = map[string]wire.SysctlValue{
	"net.ipv4.ip_forward": "1", "net.bridge.bridge-nf-call-iptables": "1",
	"vm.overcommit_memory": "1", "vm.panic_on_oom": "0", "kernel.panic": "10", "kernel.panic_on_oops": "1",
	"kernel.keys.root_maxkeys": "1000000", "kernel.keys.root_maxbytes": "25000000",
}

func (l *loader) readMachines(w *wire.Hosts) {
	l.all, l.runPods = w.Machine, w.RunPods
	l.roles = map[Role]wire.HostSettings{
		ControlPlane: w.Roles.ControlPlane, Worker: w.Roles.Worker,
		Etcd: {Machine: w.Roles.Etcd}, LoadBalancer: {Machine: w.Roles.LoadBalancer},
	}
	l.checkSettings("", ControlPlane, wire.HostSettings{Machine: l.all})
	for role, s := range l.roles {
		l.checkSettings("roles."+string(role)+".", role, s)
	}
}

// checkSettings validates those whose paths begin with a prefix.
func (l *loader) checkSettings(prefix string, role Role, s wire.HostSettings) {
	entries := map[string]int{"labels": len(s.Labels), "taints": len(s.Taints)}
	for _, p := range machineParts() {
		entries[p.name] = p.field.entries(s.Machine)
	}
	for field, n := range entries {
		if n > maxEntries {
			l.problem(prefix+field, "", "has %d entries; the limit is %d", n, maxEntries)
			return
		}
		needsNode := field == "labels" || field == "taints"
		if n > 0 && needsNode && !role.IsNode() {
			l.problem(prefix+field, "remove it", "a host with the role %s is not a node", role)
		}
	}
	for _, p := range machineParts() {
		p.field.check(l, prefix+p.name, role, s.Machine)
	}
	l.checkLabels(prefix+"labels", s.Labels)
	l.checkTaints(prefix+"taints", s.Taints)
}

func (l *loader) checkSysctls(at string, role Role, m wire.Machine) {
	for key, value := range m.Sysctls {
		l.check(at+"."+key, cmp.Or(nodeinfo.SysctlKey.Check(key), nodeinfo.SysctlValue.Check(string(value))))
		if fixed, is := fixedSysctls[strings.ReplaceAll(key, "/", ".")]; is && role.IsNode() && value != fixed {
			l.problem(at+"."+key, "remove it, or set it only for hosts that are not nodes", "must be %s on a node", fixed)
		}
	}
}

func (l *loader) check(at string, err error) {
	if err != nil {
		l.problem(at, "", "%v", err)
	}
}

func (l *loader) checkAll(at string, form nodeinfo.Form, values []string) {
	for i, value := range values {
		l.check(fmt.Sprintf("%s[%d]", at, i), form.Check(value))
	}
}

// Settings returns the input of hactl node configure for a host: the settings of all hosts, then
// those of its role, then its own.
func (s *Spec) Settings(h Host) *nodeinfo.Settings {
	out := &nodeinfo.Settings{Sysctls: map[string]string{}, Proxy: s.proxyOf(h)}
	for _, name := range KeepableSettings() {
		if s.Keeps(name) {
			out.Keep = append(out.Keep, name)
		}
	}
	for _, p := range machineParts() {
		for _, m := range s.levelsOf(h) {
			p.field.merge(out, m)
		}
	}
	if !h.Role.IsNode() {
		return out
	}
	node := s.Registration(h)
	out.RegistryMirror, out.Registries = s.Software.RegistryMirror, s.Registries
	out.Address, out.CRISocket, out.PatchesDir = h.Address.String(), node.CRISocket, s.Join(h, Invitation{}).PatchesDir
	// A node keeps its name and its runtime, and only a join knows the defaults that a value is merged with.
	if endpoint, set := config.LastArg(node.KubeletArgs, "container-runtime-endpoint"); set {
		out.CRISocket = config.SocketURL(endpoint.Value)
	}
	fixed := []string{"hostname-override", "container-runtime-endpoint"}
	for _, a := range node.KubeletArgs {
		if a.Merge != config.MergeReplace {
			fixed = append(fixed, a.Name)
		}
	}
	args := slices.DeleteFunc(node.KubeletArgs, func(a config.Arg) bool {
		return slices.Contains(fixed, a.Name) || a.Name == "node-ip" && a.Value == out.Address
	})
	out.KubeletFlags = staticpod.Command("kubelet", nil, args)[1:]
	return out
}

func mergeSysctls(to *nodeinfo.Settings, m wire.Machine) {
	for _, key := range slices.Sorted(maps.Keys(m.Sysctls)) {
		to.Sysctls[linux.SysctlName(key)] = string(m.Sysctls[key])
	}
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

func union(a, b []string) []string { return sortedSet(slices.Concat(a, b)) }

// NewHostVersions returns the versions that a new node gets in place of the defaults.
func (s *Spec) NewHostVersions() nodeinfo.Versions {
	versions := nodeinfo.Versions{}
	maps.Copy(versions, s.BundledVersions)
	maps.Copy(versions, s.Versions.OfHosts())
	return versions
}

// SoftwareFlags returns the flag that gives a new node those versions, if there are any.
func (s *Spec) SoftwareFlags() []string {
	if entries := s.NewHostVersions().Entries(); len(entries) > 0 {
		return []string{"--software", strings.Join(entries, ",")}
	}
	return nil
}
