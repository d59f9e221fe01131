// Package obstacle finds what works with one release of Kubernetes and stops working with a later
// one. Its errors join *faults.Fault and faults.WarningError. It changes nothing.
package obstacle

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/release/options"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// Settings are the flags and feature gates that a component is started with.
type Settings struct {
	Component string
	// Place says where they are set: "its manifest on cp-1".
	Place string
	Flags map[string]string
	Gates map[string]bool
}

// Parse reads a command line.
func Parse(component, place string, words []string) Settings {
	s := Settings{component, place, map[string]string{}, map[string]bool{}}
	for i, word := range words {
		flag, isFlag := strings.CutPrefix(word, "--")
		if !isFlag {
			continue
		}
		name, value, hasValue := strings.Cut(flag, "=")
		if !hasValue && i+1 < len(words) && !strings.HasPrefix(words[i+1], "-") {
			value = words[i+1]
		}
		if earlier := s.Flags[name]; name == runtimeConfig && earlier != "" { // it adds up
			value = earlier + "," + value
		}
		if s.Flags[name] = value; name != "feature-gates" {
			continue
		}
		for gate := range strings.SplitSeq(value, ",") {
			name, text, _ := strings.Cut(strings.TrimSpace(gate), "=")
			s.Gates[strings.TrimPrefix(name, "kube:")], _ = strconv.ParseBool(text)
		}
	}
	return s
}

// Removed returns the settings that the component accepts in one version, and not in the other.
func (s Settings) Removed(from, to string) error {
	before, compared := options.Of(s.Component, from)
	after, known := options.Of(s.Component, to)
	if !known {
		return nil
	}
	var errs []error
	refuse := func(what string) {
		errs = append(errs, faults.CodePreflight.Fault(
			fmt.Sprintf("%s %s does not start with %s in %s", s.Component, to, textfile.Foreign(what), s.Place), nil,
			"remove it there, and from the cluster's configuration if that has it"))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Flags)) {
		if (!compared || before.HasFlag(name)) && !after.HasFlag(name) {
			refuse("--" + name)
		}
	}
	for _, api := range s.droppedAPIs(to) {
		if !release.DropsAPI(from, api) {
			refuse(api + " in --runtime-config")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Gates)) {
		on := s.Gates[name]
		if (!compared || before.RefusesGate(name, on) == "") && after.RefusesGate(name, on) != "" {
			refuse(fmt.Sprintf("feature gate %s=%t", name, on))
		}
	}
	return errors.Join(errs...)
}

const runtimeConfig = "runtime-config"

// droppedAPIs returns the API versions in --runtime-config with which an API server of this version
// exits, even if they are turned off (k8s.io/apiserver v0.37, pkg/server/resourceconfig/helpers.go).
func (s Settings) droppedAPIs(version string) (list []string) {
	for entry := range strings.SplitSeq(s.Flags[runtimeConfig], ",") {
		key, _, _ := strings.Cut(strings.TrimSpace(entry), "=")
		group, rest, _ := strings.Cut(key, "/")
		name, _, _ := strings.Cut(rest, "/") // a resource may follow
		if api := group + "/" + name; release.DropsAPI(version, api) && !slices.Contains(list, api) {
			list = append(list, api)
		}
	}
	return list
}

// RuntimeConfig refuses an API server of this version whose --runtime-config it would not start with.
func (s Settings) RuntimeConfig(version string) error {
	if dropped := s.droppedAPIs(version); len(dropped) > 0 {
		return faults.CodePreflight.Fault(
			fmt.Sprintf("%s %s does not start with %s in --runtime-config", s.Component, version, strings.Join(dropped, ", ")), nil,
			"remove it from "+s.Place+", and from the cluster's configuration if that has it")
	}
	return nil
}

// EtcdV2 warns before the step to etcd 3.6, which does not start with data of the v2 API (etcd's
// guide to that upgrade).
func EtcdV2(from, to string) error {
	if release.Etcd(from).Minor() != "3.5" || release.Older(to, "3.6") || to == "" {
		return nil
	}
	return faults.Warningf("etcd 3.6 has no v2 API: if that was ever used with --enable-v2, check each member first: etcdutl check v2store")
}

// Runtimes names the nodes whose container runtime a release deprecates or refuses.
func Runtimes(nodes []corev1.Node, r release.Release) error {
	var old []string
	for _, n := range nodes {
		if release.LacksRuntimeConfig(n.Status.NodeInfo.ContainerRuntimeVersion) {
			old = append(old, n.Name)
		}
	}
	need, names := r.Host.RuntimeConfig, report.Names(old, report.Most)
	switch {
	case len(old) == 0, need == release.Optional:
		return nil
	case need == release.Required:
		return faults.CodePreflight.Fault("kubelet v"+r.Minor()+" does not work with containerd 1.x on "+names, nil, "upgrade containerd there")
	}
	return faults.Warningf("containerd 1.x is deprecated, and a later kubelet will refuse it: upgrade it on %s", names)
}

// CRIO warns of nodes whose CRI-O is older than a release: it follows the minor versions of Kubernetes.
func CRIO(nodes []corev1.Node, r release.Release) error {
	var old []string
	for _, n := range nodes {
		if version, is := strings.CutPrefix(n.Status.NodeInfo.ContainerRuntimeVersion, "cri-o://"); is && release.Older(version, r.Minor()) {
			old = append(old, n.Name)
		}
	}
	if len(old) == 0 {
		return nil
	}
	return faults.Warningf("CRI-O follows the minor version of Kubernetes: upgrade it to %s on %s", r.Minor(), report.Names(old, report.Most))
}

// WeakEtcd warns of an upgrade to an etcd with a published weakness.
func WeakEtcd(from, to string) error {
	weakness, fixedIn := release.Etcd(to).Advisory()
	if had, _ := release.Etcd(from).Advisory(); weakness == "" || had != "" {
		return nil
	}
	return faults.Warningf("etcd %s %s; afterwards, set etcd.local.imageTag to an image of %s or later", to, weakness, fixedIn)
}

// ExternalEtcd warns if a member of an external etcd is older than a release supports.
func ExternalEtcd(versions []string, r release.Release) error {
	if slices.ContainsFunc(versions, func(v string) bool { return release.Older(v, r.MinExternalEtcd) }) {
		return faults.Warningf("upgrade the external etcd to %s or later first", r.MinExternalEtcd)
	}
	return nil
}
