package preflight

import (
	"context"

	"github.com/hactl/hactl/internal/faults"
)

// Require runs some checks outside the phase, and reports no warnings. Ignore is like Task.Ignore.
// Its failure is a *Report.
func Require(ctx context.Context, ignore []string, checks ...faults.Check) error {
	ignored, err := newIgnore(ignore)
	if err != nil {
		return err
	}
	report := &Report{}
	for _, c := range checks {
		if ignored.has(c.Name) {
			continue
		}
		for _, finding := range faults.Findings(c.Run(ctx)) {
			if f := failure(c.Name, finding); !f.isWarning() {
				report.Failures = append(report.Failures, f)
			}
		}
	}
	if len(report.Failures) > 0 {
		return report
	}
	return context.Cause(ctx)
}
