package certarchive

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/shell"
)

// State is the judgement of a file.
type State string

// The states. All but Good, Soon, Doubtful, Elsewhere and Unknown are problems.
const (
	Good      State = "good"
	Soon      State = "ends soon" // valid, but not for long
	Doubtful  State = "doubtful"  // it can be used, but should be replaced
	Elsewhere State = "elsewhere" // the key of an external CA, which is kept elsewhere
	Unknown   State = "unknown"   // not a file that hactl knows
	Missing   State = "missing"
	Unwanted  State = "unwanted"  // must not be on this node, or must not be carried to another
	Misplaced State = "misplaced" // right, but in the wrong place
	Wrong     State = "wrong"     // not what its name says
	Expired   State = "expired"   // or not valid yet
	Exposed   State = "exposed"   // its mode lets other users read or change it
)

// Finding is one judgement of one file.
type Finding struct {
	File  string `json:"file"`
	State State  `json:"state"`
	// Problem says that the set cannot be used because of this.
	Problem bool   `json:"problem"`
	Why     string `json:"why,omitempty"`
	Fix     string `json:"fix,omitempty"`
	// Expires is the end of the certificate, nil if the file has none.
	Expires *time.Time `json:"expires,omitempty"`

	// removal is Fix as data, if that removes files.
	removal *removal
}

// Findings is the judgement of a set of files: at least one finding for each file
// that exists or is missing.
type Findings []Finding

// Problems returns the findings because of which the set cannot be used.
func (f Findings) Problems() Findings {
	return slices.DeleteFunc(slices.Clone(f), func(x Finding) bool { return !x.Problem })
}

// Error lists the findings, one a line: "apiserver.crt: unwanted: …".
func (f Findings) Error() string {
	lines := make([]string, 0, len(f))
	for _, x := range f {
		line := fmt.Sprintf("%s: %s", x.File, x.State)
		if x.Why != "" {
			line += ": " + x.Why
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

// Fixes returns the fixes of the findings without repetition. One command removes
// all files that must go.
func (f Findings) Fixes() []string { return f.actions().Texts() }

func (f Findings) actions() (fixes faults.Fixes) {
	var others, conditions []string
	paths := map[string][]string{} // by condition
	for _, x := range f {
		switch r := x.removal; {
		case r != nil:
			if !slices.Contains(conditions, r.condition) {
				conditions = append(conditions, r.condition)
			}
			paths[r.condition] = append(paths[r.condition], r.paths...)
		case x.Fix != "" && !slices.Contains(others, x.Fix):
			others = append(others, x.Fix)
		}
	}
	for _, condition := range conditions {
		slices.Sort(paths[condition])
		fixes = append(fixes, removal{condition, slices.Compact(paths[condition])}.action())
	}
	return fixes.And(others...)
}

// removal is a fix that removes files.
type removal struct {
	// condition says when that is right; "" means always.
	condition string
	paths     []string
}

func (r removal) action() faults.Action {
	return faults.Here.Run(r.condition, "rm "+shell.Quote(r.paths...))
}
