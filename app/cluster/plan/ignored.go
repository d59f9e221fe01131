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
	return b.ignoring(h, b.restart(h, args...), ignored...)
}

// ignoring makes a step ignore some preflight checks. It repeats the host's own setting, which the flag replaces.
func (b *builder) ignoring(h spec.Host, s step.Step, checks ...string) step.Step {
	if len(checks) == 0 {
		return s
	}
	ignored := slices.Concat(checks, b.Facts(h).Resources.Ignored)
	if slices.ContainsFunc(ignored, func(name string) bool { return strings.EqualFold(name, "all") }) {
		ignored = []string{"all"} // which cannot stand beside names
	}
	return s.With("--ignore-preflight-errors", strings.Join(ignored, ","))
}
