package upgrade

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/upgrade/rollout"
	"github.com/hactl/hactl/templates/patch"
)

// effectCheck is the preflight check SettingsInEffect. It refuses a change that Apply would report
// although nothing would run with it.
func (x *session) effectCheck(s *common, change *reconfiguration) faults.Check {
	return faults.Check{Name: "SettingsInEffect", Run: func(ctx context.Context) error {
		if change.from == change.to {
			return nil
		}
		overridden, err := s.kubeletFaults(ctx)
		return errors.Join(err, errors.Join(overridden...), s.foreignSettings(change), x.overriddenSettings(ctx, s, change))
	}}
}

// foreignSettings refuses settings of addons that hactl leaves alone.
func (s *common) foreignSettings(change *reconfiguration) error {
	changes, err := rollout.Compare(change.from, change.to)
	for _, c := range changes {
		addon := ""
		switch {
		case strings.HasPrefix(c.Setting, "kubeProxyConfiguration.") && s.addons.Cluster.ProxyDisabled && !change.to.ProxyDisabled:
			addon = addons.KubeProxy
		case strings.HasPrefix(c.Setting, "dns.") && s.addons.Cluster.DNS.Disabled && !change.to.DNS.Disabled:
			addon = addons.CoreDNS
		}
		if reason := s.foreign[addon]; reason != "" {
			return faults.CodePreflight.Fault(c.Setting+" would have no effect",
				errors.New("hactl leaves "+addon+" alone: "+reason), "take the setting out of the file")
		}
	}
	return err
}

// overriddenSettings refuses settings that a patch or an adopted change of this node overrides.
func (x *session) overriddenSettings(ctx context.Context, s *common, change *reconfiguration) error {
	if s.Kubelet.Patches == nil {
		return nil
	}
	all, err := x.renderConfigs(ctx, s.target, change.from, change.to)
	if err != nil {
		return err
	}
	for _, file := range append(nodefiles.Manifests(), kubeletFile) {
		if len(all[file]) != 4 { // each configuration with patches and without
			continue
		}
		from, patched, to := all[file][1], all[file][2], all[file][3]
		_, changed, changedErr := patch.Merge([][]byte{to}, from, to)
		_, overridden, err := patch.Merge([][]byte{to}, patched, to)
		if err := errors.Join(changedErr, err); err != nil {
			return err
		}
		for _, e := range overridden {
			if slices.ContainsFunc(changed, func(c patch.Edit) bool { return c.Field == e.Field }) {
				return faults.CodePreflight.Fault("the new value of "+e.Field+" would have no effect in "+file,
					errors.New("a patch or an adopted change of this node overrides it"),
					"to drop an adopted change: hactl diff --drop --all "+file,
					"to replace the patches: hactl upgrade node --patches DIR")
			}
		}
	}
	return nil
}
