// Package obstacle finds what works with one release of Kubernetes and stops working with a later
// one. Its errors join *phases.Fault and phases.WarningError. It changes nothing.
package obstacle

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/release"
	"github.com/hactl/hactl/internal/release/options"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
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
		errs = append(errs, phases.CodePreflight.Fault(
			fmt.Sprintf("%s %s does not start with %s in %s", s.Component, to, phases.Foreign(what), s.Place), nil,
			"remove it there, and from the cluster's configuration if that has it"))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Flags)) {
		if (!compared || before.HasFlag(name)) && !after.HasFlag(name) {
			refuse("--" + name)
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
		return phases.CodePreflight.Fault("kubelet v"+r.Minor()+" does not work with containerd 1.x on "+names, nil, "upgrade containerd there")
	}
	return phases.Warningf("containerd 1.x is deprecated, and a later kubelet will refuse it: upgrade it on %s", names)
}

// ExternalEtcd warns if a member of an external etcd is older than a release supports.
func ExternalEtcd(versions []string, r release.Release) error {
	if slices.ContainsFunc(versions, func(v string) bool { return release.Older(v, r.MinExternalEtcd) }) {
		return phases.Warningf("upgrade the external etcd to %s or later first", r.MinExternalEtcd)
	}
	return nil
}
