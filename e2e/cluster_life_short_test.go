//go:build linux && e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/load"
	"github.com/hactl/hactl/internal/testing/lifetest"
)

// TestShortLife is one fixed life. It runs alone, because its application must stay available. The
// answers of its hosts are those that the simulated hosts of package cluster must give.
func TestShortLife(t *testing.T) {
	if _, err := exec.LookPath("micromamba"); err != nil {
		t.Fatal("the lab gets helm with micromamba, which is not installed")
	}
	var transcript lifetest.Transcript
	whole := walk(t, lifetest.Short(), func(t *testing.T, l *lifeLab, operation string) {
		transcript.Site = l.site
		transcript.Ask = func(host string, args ...string) string {
			var answer json.RawMessage
			result(t, hactl(t, l.Node(host), append(args, "-o", "json")...).stdout, &answer)
			return string(answer)
		}
		fatalIf(t, transcript.Note(operation, l.now))
	})
	const recorded, received = "testdata/life-answers.txt", "../logs/life-answers.txt"
	want, err := os.ReadFile(recorded)
	fatalIf(t, err)
	if diff := cmp.Diff(string(want), transcript.String()); whole && diff != "" {
		fatalIf(t, os.MkdirAll(filepath.Dir(received), 0o755))
		fatalIf(t, os.WriteFile(received, []byte(transcript.String()), 0o644))
		t.Errorf("the hosts' answers differ (-want +got); if they are right, copy %s to %s:\n%s", received, recorded, diff)
	}
}

// walk takes a new cluster through a life. With HACTL_KEEP=1, a failure leaves the lab running, and
// HACTL_FROM=N continues there with step N. It calls also after the creation and each step, and
// reports whether it has walked the whole life.
func walk(t *testing.T, life lifetest.Life, also func(t *testing.T, l *lifeLab, operation string)) (whole bool) {
	repeat := fmt.Sprintf("HACTL_SEED=%d HACTL_OPERATIONS=%s", life.Seed, strings.Join(life.Operations(), ","))
	t.Logf("a cluster of %s: %s", life.Origin, repeat)
	defer func() {
		if t.Failed() {
			t.Log("to repeat this life:", repeat, "make e2e RUN=TestLife")
		}
	}()
	first, _ := strconv.Atoi(os.Getenv("HACTL_FROM"))
	l := &lifeLab{life: life, ledger: load.Ledger{Pace: time.Second}}
	if first == 0 {
		l.boot(t)
		prerequisite(t, "Create", l.create)
	} else {
		l.reopen(t)
	}
	skipped := max(0, first-1)
	l.become(life.Before(skipped))
	defer l.disconnect(t)
	l.connect(t)
	if first == 0 {
		l.settings = l.readSettings(t)
		t.Run("Created", func(t *testing.T) {
			l.isWell(t)
			also(t, l, "create")
		})
	}
	for i := skipped; i < len(life.Steps); i++ {
		step, done := life.Steps[i], false
		t.Run(fmt.Sprint(i+1, "-", step.Operation), func(t *testing.T) {
			l.take(t, step)
			done = true
			l.isWell(t)
			l.keptSettings(t, step)
			also(t, l, step.Operation)
		})
		if !done {
			t.Fatalf("step %d has failed, so the life ends", i+1)
		}
	}
	return first == 0
}

// become makes c the cluster of the file.
func (l *lifeLab) become(c lifetest.Cluster) { l.now, l.file = c, l.site.File(c) }
