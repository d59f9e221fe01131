package rotateca

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/templates/staticpod"
)

var signingFile = regexp.MustCompile(`--cluster-signing-cert-file=([\w/.-]+)`)

// canSign fails the test if the controller manager of its manifest would end as the leader.
func (m *machine) canSign(when string) {
	m.w.t.Helper()
	manifest := staticpod.Path(config.ManifestsDir, controller)
	file := string(signingFile.FindSubmatch(m.read(manifest))[1])
	if n := bytes.Count(m.read(file), []byte("BEGIN CERTIFICATE")); n != 1 {
		m.w.t.Fatalf("%s, the controller manager of %s signs with %s, which has %d certificates", when, m.name, file, n)
	}
}

func TestAControllerManagerCanLeadAtEachMoment(t *testing.T) {
	for goal, outcome := range map[Goal]string{Finish: finished, Rollback: rolledBack} {
		simulate(t, outcome, "cp-1 cp-2", func(w *world, _ *machine) {
			w.fails = func(change string) bool {
				for _, m := range w.machines {
					m.canSign("before the step " + change)
				}
				return false
			}
			w.drive(only(ClusterCA))
			if got := w.drive(Request{Goal: goal}); got.Outcome != outcome {
				w.t.Errorf("got %+v", got)
			}
		})
	}
}

func TestARotationThatIsKilledAtItsFirstChangesRollsBack(t *testing.T) {
	for changes := range 12 {
		simulate(t, fmt.Sprint(changes), "cp-1 cp-2", func(w *world, cp *machine) {
			cp.complete(only(ClusterCA))
			left := changes
			w.fails = func(string) bool {
				left--
				return left == -1
			}
			if _, err := w.machine("cp-2").run(Request{}); err != nil && !errors.Is(err, errPower) {
				w.t.Fatal(err)
			}
			left = -1
			w.ends(Rollback, rolledBack)
		})
	}
}
