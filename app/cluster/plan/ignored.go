package plan

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// reconfigure is restart for a command that has preflight checks. It ignores those that the file names for the host.
// All does not count: with it, an upgrade would overwrite manual changes, and make no backup.
func (b *builder) reconfigure(h spec.Host, args ...string) step.Step {
	ignored := slices.DeleteFunc(preflight.ChecksOfChanges(), func(check string) bool {
		return !slices.ContainsFunc(b.Spec.Registration(h).IgnorePreflight, func(name string) bool { return strings.EqualFold(name, check) })
	})
	if len(ignored) == 0 {
		return b.restart(h, args...)
	}
	return b.restart(h, args...).With("--ignore-preflight-errors", strings.Join(ignored, ","))
}
