//go:build linux && e2e

package e2e

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// killStep is the moment after a change that outlasts hactl. A kill test interrupts a command once
// at each of them, and once at a seededMoment.
type killStep struct {
	point
	// For a change inside a phase, state names it, and seen is a command of bash that succeeds
	// on the node from then on. It is repeated without a pause, starting at the point.
	state, seen string
}

func (s killStep) String() string {
	if s.state == "" {
		return s.point.String()
	}
	return strings.ReplaceAll(s.phase, "/", ".") + "-" + s.state
}

// atEvents returns a step for this kind of event of each phase.
func atEvents(kind string, phases ...string) []killStep {
	var list []killStep
	for _, phase := range phases {
		list = append(list, killStep{point: point{phase, kind, 0}})
	}
	return list
}

// inPhase returns the step at which a phase has brought the node into a state.
func inPhase(phase, state, seen string) killStep {
	return killStep{point{phase, "started", 0}, state, seen}
}

const (
	manifestsDir = "/etc/kubernetes/manifests/"
	// drainSeen succeeds while the packet filter moves clients away from the API server.
	drainSeen = "iptables -S HACTL-RESTART | grep -q -e -A"
	// kubeletStoppedSeen succeeds while the kubelet does not run.
	kubeletStoppedSeen = "! systemctl is-active -q kubelet"
)

// keptManifest is the earlier manifest of a component, which is kept until the new one works.
func keptManifest(component string) string { return manifestsDir + "." + component + ".yaml.before" }

// manifestKept and manifestReplaced are the steps by which a component gets another manifest.
func manifestKept(component string) killStep {
	return inPhase("control-plane", component+"-kept", "[ -e "+keptManifest(component)+" ]")
}

func manifestReplaced(component string) killStep {
	return inPhase("control-plane", component+"-replaced",
		fmt.Sprintf("[ -e %[1]s -a %[2]s.yaml -nt %[1]s ] || ! sleep 0.01", keptManifest(component), manifestsDir+component))
}

// seededMoment returns a moment in one of the spans, each of which lasts from its event until
// point.later. Without HACTL_SEED, each run has another one.
func seededMoment(t *testing.T, spans ...point) killStep {
	t.Helper()
	random := seededOr(t, uint64(rand.Uint32()))
	p := spans[random.IntN(len(spans))]
	p.later = time.Duration(1+random.Int64N(p.later.Milliseconds())) * time.Millisecond
	return killStep{point: p}
}

// interruptAfter is interruptAt for a step.
func interruptAfter(t *testing.T, n *nodes.Node, s killStep, end func(*running), args ...string) outcome {
	t.Helper()
	return interruptAt(t, n, s.point, func(r *running) {
		if s.seen != "" && !r.stopWhen(s.seen) {
			t.Errorf("the run ended before step %s was seen: %s", s, s.seen)
			return
		}
		end(r)
	}, args...)
}

// sample returns all steps in a soak, otherwise one of each fifth of them.
func sample(t *testing.T, all []killStep) []killStep {
	t.Helper()
	const parts = 5
	if soak() || len(all) <= parts {
		return all
	}
	random := seeded(t)
	var list []killStep
	for i := range parts {
		from, to := i*len(all)/parts, (i+1)*len(all)/parts
		list = append(list, all[from+random.IntN(to-from)])
	}
	return list
}
