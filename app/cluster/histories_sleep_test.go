package cluster_test

import (
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
)

// recoverUntilAsleep returns the outcome of a recovery, or a failure once its machine has fallen asleep.
func (c *chronicle) recoverUntilAsleep(from cluster.Snapshot) outcome {
	run := c.inBackground(func(in cluster.Input) (result, error) { return cluster.Recover(c.Context(), in, from) })
	select {
	case <-run.ended:
		return run.outcome()
	case <-c.fellAsleep:
		c.sleeper = run
		return outcome{site: c.site, code: faults.CodeFailed, text: "asleep"}
	}
}

// nap suspends the operator's machine for a while in which nobody else comes.
func (c *chronicle) nap(keepsLinks bool) {
	operator := c.operator
	operator.Sleep()
	time.AfterFunc(time.Minute, func() { operator.Wake(keepsLinks) })
}

// wakeIfOvertaken wakes up a run that has slept through the last one, if that has changed something. Run may be nil.
func (c *chronicle) wakeIfOvertaken(run *backgroundRun) {
	c.Helper()
	if run == nil {
		return
	}
	if len(c.Changes) == 0 {
		if c.sleeper != run {
			c.switchOff(run)
		}
		return
	}
	if c.sleeper == run {
		c.sleeper = nil
	}
	changes := c.Changes
	seen := run.wake(c.random.IntN(2) == 0)
	c.notef("# an earlier run wakes up: exit code %d\n%s\n%s", seen.code, strings.Join(c.Changes, "\n"), seen.text)
	knows := seen.code == faults.CodeUnsafe && strings.Contains(seen.text, "overtaken")
	cannotKnow := seen.code == faults.CodeFailed && len(c.membersThat(isOff)) > 0 // its control planes may all be off
	if !knows && !cannotKnow || run.hasChanged() {
		c.failf("a run that was overtaken has not stopped")
	}
	c.Changes = changes
}

// switchOff ends a run that sleeps. It may be nil.
func (c *chronicle) switchOff(run *backgroundRun) {
	if run != nil {
		run.operator.Offline = true
		run.operator.Wake(false)
		<-run.ended
	}
}
