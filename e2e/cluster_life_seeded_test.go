//go:build linux && e2e && soak

package e2e

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/testing/lifetest"
)

const livesFile = "lives.txt"

// TestLife walks the first life that livesFile lacks, or that of HACTL_SEED, and records its pass.
// HACTL_OPERATIONS chooses the operations instead.
func TestLife(t *testing.T) {
	record, err := lifetest.ReadRecord(livesFile)
	fatalIf(t, err)
	seed := record.NextSeed()
	if text := os.Getenv("HACTL_SEED"); text != "" {
		seed, err = strconv.ParseUint(text, 10, 16)
		fatalIf(t, err)
	}
	life := lifetest.Draw(seed, record)
	if names := os.Getenv("HACTL_OPERATIONS"); names != "" {
		life, err = lifetest.Replay(seed, strings.Split(names, ","))
		fatalIf(t, err)
	}
	commit, began := committed(), time.Now()
	whole := walk(t, life, func(*testing.T, *lifeLab, string) {})
	if t.Failed() || !whole || commit == "" || record[seed] != nil || len(life.Steps) < lifetest.Length {
		return
	}
	lines, err := os.ReadFile(livesFile)
	fatalIf(t, err)
	fatalIf(t, os.WriteFile(livesFile, append(lines, life.RecordLine(time.Since(began), commit)...), 0o644))
}

// committed returns the commit that is checked out, or "" if more than the records differ from it.
func committed() string {
	const script = `test -z "$(git status --porcelain -- .. :!lives.txt :!passes.txt)" && git rev-parse --short HEAD`
	commit, _ := exec.Command("sh", "-c", script).Output() // a failure prints nothing
	return strings.TrimSpace(string(commit))
}
