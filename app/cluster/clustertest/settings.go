package clustertest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health/check"
)

// Versions of any software with a fault. A node notices the first itself, a check the second, and the
// cluster the third.
const (
	DoesNotStart = "v9.0.0"
	BreaksPods   = "v9.0.1"
	NeverReady   = "v9.0.2"
)

// installSoftware is the part of node prepare that keeps what a machine has.
func (p *process) installSoftware() {
	if p.has("--registry-mirror") {
		p.m.Settings.RegistryMirror = p.value("--registry-mirror")
	}
	if p.m.Software == nil {
		named, _ := nodeinfo.ParseVersions(p.values("--software"))
		p.m.Software = map[string]nodeinfo.Program{}
		for _, name := range []string{nodeinfo.Containerd, nodeinfo.Runc, nodeinfo.CNIPlugins} {
			p.m.Software[name] = nodeinfo.Program{Version: cmp.Or(named[name], release.Software(name).Default())}
		}
	}
}

// startKubelet gives a machine and its new Node what a join does.
func (p *process) startKubelet(n config.Node) {
	node, s := p.Nodes[n.Name], &p.m.Settings
	if node.Labels == nil { // a Node that exists keeps its own
		node.Taints, node.Labels = n.Taints, map[string]string{}
	}
	s.CRISocket, s.KubeletFlags = cmp.Or(n.CRISocket, "unix:///var/run/containerd/containerd.sock"), nil
	for _, a := range n.KubeletArgs {
		if a.Name != "node-ip" || a.Value != p.m.Addresses[0] {
			s.KubeletFlags = append(s.KubeletFlags, "--"+a.Name+"="+a.Value)
		}
		for label := range strings.SplitSeq(a.Value, ",") {
			if key, value, _ := strings.Cut(label, "="); a.Name == "node-labels" {
				node.Labels[key] = value
			}
		}
	}
	flags := slices.Clone(s.KubeletFlags)
	for _, t := range n.Taints {
		if !node.controlPlane {
			flags = append(flags, "--register-with-taints="+t.ToString())
		}
	}
	if len(flags) > 0 {
		p.m.Disk["/var/lib/kubelet/kubeadm-flags.env"] = fmt.Sprintf("KUBELET_KUBEADM_ARGS=%q\n", strings.Join(flags, " "))
	}
}

func (p *process) configure() error {
	var want nodeinfo.Settings
	if err := cmp.Or(json.Unmarshal(p.stdin, &want), want.Validate()); err != nil {
		return faults.CodeUsage.Fault("the settings are not valid", err)
	}
	have, r := p.m.Settings, nodeinfo.Configured{}
	if p.Nodes[p.m.Hostname] != nil && want.CRISocket != "" && want.CRISocket != have.CRISocket {
		return refusal("a node cannot change its runtime")
	}
	if _, wanted := want.Sysctls["vm.missing"]; wanted {
		return faults.CodePreflight.Fault("the kernel has no setting vm.missing", nil)
	}
	note := func(part string, differs, disruptive bool) {
		if differs && !slices.Contains(want.Keep, part) {
			change := cmp.Or(map[string]string{"proxy": "the proxy", nodeinfo.PartKubelet: "the kubelet's flags"}[part], part)
			if p.Reworded {
				change = "something"
			}
			r.Parts = append(r.Parts, part)
			r.Changes, r.Disruptive = append(r.Changes, change), r.Disruptive || disruptive
		}
	}
	ofRuntime := func(s nodeinfo.Settings) string {
		proxy := cmp.Or(s.Proxy, &nodeinfo.Proxy{})
		return fmt.Sprint(proxy.URL, proxy.NoProxy)
	}
	want.Packages = slices.Compact(slices.Sorted(slices.Values(slices.Concat(want.Packages, have.Packages)))) // none is removed
	note("proxy", encode(want.Proxy) != encode(have.Proxy), ofRuntime(want) != ofRuntime(have))
	note("packages", !slices.Equal(want.Packages, have.Packages), true)
	note("modules", !slices.Equal(want.Modules, have.Modules), true)
	note("sysctls", !maps.Equal(want.Sysctls, have.Sysctls), true)
	note("registries", want.RegistryMirror != have.RegistryMirror || encode(want.Registries) != encode(have.Registries), false)
	note(nodeinfo.PartKubelet, !slices.Equal(want.KubeletFlags, have.KubeletFlags), true)
	r.Values.Note("the kubelet's flags", strings.Join(have.KubeletFlags, ","), strings.Join(want.KubeletFlags, ","))
	r.Values.Note("registries", have.RegistryMirror, want.RegistryMirror)
	r.OldPatches = p.Nodes[p.m.Hostname] != nil && want.PatchesDir != "" && want.PatchesDir != p.m.patches
	if !p.has("--dry-run") {
		want.CRISocket = have.CRISocket
		p.m.Settings, p.m.Disk[nodeinfo.SettingsFile] = want, "{}"
	}
	p.result = encode(r)
	return nil
}

func (p *process) installFlannel() error {
	if err := p.installPolicies(); err != nil {
		return err
	}
	p.objects[flannel], p.Flannel = true, cmp.Or(strings.Join(p.values("--flannel-version"), ""), release.Flannel.Default())
	p.setGuard(cmp.Or(p.Guard, vxlanguard.NewSettings()))
	return nil
}

func (p *process) installAddon() {
	if p.has(failover.DNSPhase) && p.NodeDNS != nil {
		p.NodeDNS.Differences = nil
	}
}

func (p *process) update() error {
	m := p.m
	isVersion := func(word string) bool { return strings.Contains(word, "=") }
	versions, err := nodeinfo.ParseVersions(slices.DeleteFunc(slices.Clone(p.argv[3:]), func(word string) bool { return !isVersion(word) }))
	if err != nil {
		return err
	}
	isInstalled := func(name string) bool { return m.Software[name].Version == versions[name] }
	if delete(m.Disk, nodeinfo.UpdateFile); p.has("--rollback") {
		if m.previous != nil && (len(versions) == 0 || slices.ContainsFunc(slices.Collect(maps.Keys(versions)), isInstalled)) {
			m.Software, m.Breaks, m.stopped, m.previous = m.previous, "", false, nil
		}
		return nil
	}
	if p.has("--if-unavailable") && !slices.Contains(p.Unpublished, p.Flannel) {
		return nil
	}
	if version := versions[nodeinfo.Flannel]; version != "" && version == p.HarmfulVersion {
		m.Breaks = check.Service
	} else if version != "" && p.Flannel == p.HarmfulVersion {
		m.Breaks = ""
	}
	if versions[nodeinfo.Flannel] != "" {
		p.setGuard(p.Guard)
	}
	if version := versions[nodeinfo.KubeRouter]; version != "" {
		if p.Policies.Mode == "" {
			return refusal("this cluster has no kube-router that hactl has installed")
		}
		p.Policies.Version = version
	}
	if p.Flannel = cmp.Or(versions[nodeinfo.Flannel], p.Flannel); len(versions.OfHosts()) == 0 {
		return nil
	}
	p.disrupt(m, 5*time.Second)
	updated := maps.Clone(m.Software)
	for name, version := range versions.OfHosts() {
		switch {
		case m.Software[name].Foreign:
			return refusal("hactl has not installed " + name)
		case slices.Contains(p.Unpublished, version):
			return faults.CodeFailed.Fault("cannot download "+name+" "+version, nil)
		case version == BreaksPods || version == p.HarmfulVersion:
			m.Breaks = check.Service
		case version == DoesNotStart || version == p.FailingVersion:
			fault := faults.CodeFailed.Fault("the node does not work with "+name, nil)
			return &nodeinfo.ReasonError{Reason: nodeinfo.ReasonHarmful, Err: fault}
		case version == NeverReady:
			m.stopped = true
		}
		updated[name] = nodeinfo.Program{Version: version}
	}
	m.Software, m.previous = updated, m.Software
	return nil
}

// pullImages fails for an image whose version is unpublished, unless it has a fallback.
func (p *process) pullImages() error {
	hasFallback := slices.ContainsFunc(p.argv, func(word string) bool { return strings.HasPrefix(word, "--fallback=") })
	for _, word := range p.argv {
		image, isImage := strings.CutPrefix(word, "--image=")
		if isImage && hasFallback { // which is for the first image alone
			hasFallback = false
		} else if isImage && slices.Contains(p.Unpublished, image[strings.LastIndexByte(image, ':')+1:]) {
			return faults.CodePreflight.Fault("the image "+image+" cannot be pulled", nil)
		}
	}
	return nil
}

// mark is kubectl label and kubectl taint, which fails to remove a taint that is not there.
func (p *process) mark() bool {
	p.record()
	words := p.argv[3:slices.Index(p.argv, "--overwrite")]
	first := slices.IndexFunc(words, func(word string) bool { return strings.ContainsAny(word, "=:") || strings.HasSuffix(word, "-") })
	for _, name := range words[:first] {
		n := p.Nodes[name]
		if n == nil {
			return false
		}
		for _, word := range words[first:] {
			word, removes := strings.CutSuffix(word, "-")
			pair, effect, isTaint := strings.Cut(word, ":")
			key, value, _ := strings.Cut(pair, "=")
			taint, before := corev1.Taint{Key: key, Value: value, Effect: corev1.TaintEffect(effect)}, len(n.Taints)
			n.Taints = slices.DeleteFunc(n.Taints, func(t corev1.Taint) bool { return t.MatchTaint(&taint) })
			switch {
			case !isTaint && key == config.ControlPlaneRole:
				n.controlPlane = !removes
			case isTaint && removes && len(n.Taints) == before:
				return false
			case isTaint && !removes:
				n.Taints = append(n.Taints, taint)
			case !isTaint && removes:
				delete(n.Labels, key)
			case !isTaint:
				n.Labels[key] = value
			}
		}
	}
	return true
}
