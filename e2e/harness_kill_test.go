//go:build linux && e2e

package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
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

// point is a moment of a run: an event, or some time after it.
type point struct {
	phase, kind string
	later       time.Duration
}

func (p point) String() string {
	return fmt.Sprintf("%s-%s+%s", strings.ReplaceAll(p.phase, "/", "."), p.kind, p.later)
}

// running is a run of hactl that can be interrupted.
type running struct {
	t     *testing.T
	shell *os.File // a socket to signalScript
}

// stopWhen suspends hactl as soon as a command succeeds on the node. It reports false if the run
// ends before that.
func (r *running) stopWhen(command string) bool {
	_, err := fmt.Fprintln(r.shell, "STOP", command)
	if err == nil {
		_, err = r.shell.Read(make([]byte, 1))
	}
	return err == nil
}

// signalScript starts hactl and sends it the signal that it reads, once the command after it
// succeeds. It confirms STOP, and then reads another signal. Background
// processes of a shell ignore interrupts, and those of a test under nohup SIGHUP; env
// restores the defaults.
const signalScript = `env --default-signal=INT,HUP hactl "$@" </dev/null & pid=$!
exec >/dev/null 2>&1
while read -r signal condition; do
	until eval "$condition"; do kill -0 $pid || break 2; done
	kill -$signal $pid
	[ $signal = STOP ] || break
	echo >&0
done
wait $pid`

// signal sends a signal to hactl through the shell that started it.
func (r *running) signal(s syscall.Signal) {
	if _, err := fmt.Fprintln(r.shell, int(s)); err != nil {
		r.t.Error(err)
	}
}

// interruptAt runs hactl with -o json and calls end at point p.
func interruptAt(t *testing.T, n *nodes.Node, p point, end func(*running), args ...string) outcome {
	t.Helper()
	// With a socket as its input, bash would read .bashrc.
	c, err := n.Command(t.Context(), append([]string{"bash", "--norc", "-c", signalScript, "bash"}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	stdin, signals := os.NewFile(uintptr(pair[0]), "stdin"), os.NewFile(uintptr(pair[1]), "signals")
	defer signals.Close()
	c.Stdin = stdin
	var stderr, said strings.Builder
	c.Stderr = &stderr
	stdout, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	stdin.Close()
	reached := false
	lines := bufio.NewScanner(stdout)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		said.WriteString(lines.Text() + "\n")
		if e := parseEvent(t, lines.Text()); !reached && e.Phase == p.phase && e.Kind == p.kind {
			reached = true
			// The pipe buffers the output meanwhile.
			<-time.After(p.later)
			end(&running{t, signals})
		}
		if isLast(lines.Text()) {
			signals.Close() // the shell stops waiting for a signal
		}
	}
	signals.Close() // the shell stops waiting for a signal
	_ = c.Wait()
	if !reached {
		t.Errorf("point %s was not reached\n%s", p, &said)
	}
	return outcome{stdout: said.String(), stderr: stderr.String(), code: c.ProcessState.ExitCode(), took: time.Since(began)}
}

// isLast reports whether a line is the last one of a run.
func isLast(line string) bool {
	var l struct{ Type string }
	return json.Unmarshal([]byte(line), &l) == nil && (l.Type == "result" || l.Type == "error")
}
