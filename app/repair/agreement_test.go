package repair_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/status"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
)

// differences returns what hactl diff names.
func (m *machine) differences() (names []string) {
	r, err := upgrade.Diff(m.T.Context(), m.app(), upgrade.DiffInput{}, func(string) {}, func(workflow.Event) {})
	if err != nil {
		return []string{err.Error()}
	}
	for _, d := range r.Differences {
		names = append(names, d.Name)
	}
	for _, p := range r.Problems {
		names = append(names, p.What)
	}
	return names
}

// complaints returns the things that hactl status calls damaged, and its other findings.
func (m *machine) complaints() (list []string) {
	s, err := status.Status(m.T.Context(), m.app(), status.Input{Diagnose: true})
	if err != nil {
		m.T.Fatal(err)
	}
	for _, d := range s.Damage {
		list = append(list, d.Thing)
	}
	for _, f := range s.Findings {
		list = append(list, f.What)
	}
	return list
}

// TestEachDamageIsJudgedAlike requires that status names what repair mends, and that neither status nor
// diff has a complaint about the result.
func TestEachDamageIsJudgedAlike(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := joined(t, apptest.Plane())
		differences, complaints := m.differences(), m.complaints()
		for _, d := range sample(m.space(), testing.Short()) {
			d.cause()
			said := m.complaints()
			mended := slices.ContainsFunc(m.repair().Mended, func(f nodeinfo.Damage) bool { return f.Thing == d.thing })
			// Only the status of all hosts can tell whether these should exist.
			needsOthers := strings.HasPrefix(d.thing, "Node ") || strings.HasSuffix(d.String(), "ca.key: missing")
			if !mended || !slices.Contains(said, d.thing) && !needsOthers {
				t.Errorf("%v: mended: %t, after status had named %q", d, mended, said)
			}
			left := slices.DeleteFunc(append(m.differences(), m.complaints()...), func(s string) bool {
				return slices.Contains(differences, s) || slices.Contains(complaints, s)
			})
			if len(left) > 0 {
				t.Errorf("%v: after the repair, diff and status name %q", d, left)
				differences = append(differences, left...)
			}
		}
	})
}
