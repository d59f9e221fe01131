package execute

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

const (
	// A status lags behind what it describes, so checks must pass in steadyRounds in a row, roundPause apart.
	steadyRounds = 3
	roundPause   = 5 * time.Second
	// attemptLimit ends one run of a check, and outputLimit is how many of its last bytes are kept.
	attemptLimit = time.Minute
	outputLimit  = 2048
)

// runCheck runs the script on its standard input for at most $0 seconds, and then ends what that has left
// running. It prints the last $1 bytes of the script's output, and its exit code on a line of its own. The
// script is read whole before it begins, so that none of its commands can swallow the rest.
const runCheck = `exec 3<&0 4>&1; code=$({ {
timeout -k 5 "$0" sh -ec 'eval "$(cat)"' <&3 3<&- 4>&- 5>&- &
wait $!; echo $? >&5; kill -s KILL -- -$! 2>/dev/null
} 2>&1 | tail -c "$1" >&4; } 5>&1); printf '\n%s' "$code"`

// timedOut is the exit code of timeout(1) for a command that it has ended.
const timedOut = "124"

func checkCommand(node string, limit time.Duration) []string {
	return []string{
		"env", "KUBECONFIG=" + config.KubernetesDir + "/admin.conf", "HACTL_NODE=" + node,
		"sh", "-c", runCheck, strconv.Itoa(int(limit.Seconds())), strconv.Itoa(outputLimit),
	}
}

// checkRun is how one run of a check has ended.
type checkRun struct {
	// failed is "" if it has passed.
	failed, output string
}

func readCheckRun(answer []byte) checkRun {
	end := strings.LastIndexByte(string(answer), '\n')
	output, code := string(answer[max(0, end-outputLimit):max(0, end)]), string(answer[end+1:])
	r := checkRun{output: strings.TrimSpace(strings.ToValidUTF8(output, "\uFFFD"))}
	switch code {
	case "0":
	case timedOut:
		r.failed = fmt.Sprintf("a timeout (one run may take %s)", attemptLimit)
	default:
		r.failed = "exit code " + textfile.Foreign(code)
	}
	return r
}

// summary is one line for the terminal.
func (r checkRun) summary() string {
	if r.output == "" {
		return r.failed
	}
	return r.output[strings.LastIndexByte(r.output, '\n')+1:]
}

func (x *executor) runDrainCheck(ctx context.Context, on string, c spec.DrainCheck, node string) checkRun {
	x.latest.Store(nil) // the script is the user's, and may do more than ask
	answer, err := x.fleet.Host(on).Query(ctx, fleet.Call{Argv: checkCommand(node, attemptLimit), Stdin: strings.NewReader(c.Script)})
	if err != nil {
		return checkRun{failed: "no result: " + textfile.Foreign(failure.AsFault(err).Error())}
	}
	return readCheckRun(answer)
}

// awaitChecks is the step AwaitChecks. All checks must pass in the same rounds. The time of each begins
// when it fails after having been steady, so that it does not run out during the wait for a slower one.
func (x *executor) awaitChecks(ctx context.Context, s step.Step, node string) error {
	checks := s.DrainChecks
	passes, failingSince := make([]int, len(checks)), make([]time.Time, len(checks))
	began, longest := time.Now(), time.Duration(0)
	for _, c := range checks {
		longest = max(longest, c.Timeout)
	}
	for {
		fewest, awaited := steadyRounds, ""
		for i, c := range checks {
			run := x.runDrainCheck(ctx, s.Host, c, node)
			switch {
			case ctx.Err() != nil:
				return context.Cause(ctx)
			case run.failed == "":
				passes[i]++
			default:
				if passes[i] >= steadyRounds || failingSince[i].IsZero() {
					failingSince[i] = time.Now()
				}
				if time.Since(failingSince[i]) >= c.Timeout || time.Since(began) >= longest {
					return checkTimedOut(c, run, s.Drained)
				}
				passes[i] = 0
				awaited = fmt.Sprintf("%s waits for %s since %s: %s", node, c.Name, failingSince[i].Format(time.TimeOnly), run.summary())
			}
			fewest = min(fewest, passes[i])
		}
		if fewest == steadyRounds {
			return nil
		}
		if fewest > 0 {
			awaited = fmt.Sprintf("passed for %s in %d of %d rounds", node, fewest, steadyRounds)
		}
		x.progress(s.Host, awaited)
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(roundPause):
		}
	}
}

func checkTimedOut(c spec.DrainCheck, last checkRun, drained []string) error {
	why := "its last run ended with " + last.failed
	if last.output != "" {
		why += ", after this output:\n| " + strings.ReplaceAll(last.output, "\n", "\n| ")
	}
	fixes := []string{"see what it waits for; if that is only slow, raise the timeout of " + c.Name + " in drainChecks"}
	if len(drained) > 0 {
		fixes = append(fixes, "if it needs "+drained[0]+", which is still drained: "+advice.On(drained[0], "hactl node resume"))
	}
	fixes = append(fixes, "to go on at the risk of what it protects, take it out of the file for this run")
	return faults.CodeTimeout.Fault(fmt.Sprintf("%s has not passed steadily within %s", c.Name, c.Timeout), errors.New(why), fixes...)
}
