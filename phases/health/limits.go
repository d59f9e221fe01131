package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/faults"
)

// DefaultTimeout is how long a report may take unless the Task says otherwise.
const DefaultTimeout = 3 * time.Second

// noAnswer begins the Error of a part that ran out of time.
const noAnswer = "no answer within "

// Timeouts divides the time that a report may take.
type Timeouts struct {
	// Source is for one source, Total for all together.
	Source, Total time.Duration
	// lead is how long to wait for the list of etcd members from the API server. After that,
	// only the members that this node knows are asked.
	lead time.Duration
}

func (t *Task) timeouts() Timeouts { return TimeoutsOf(t.Timeout) }

// TimeoutsOf divides timeout; zero means DefaultTimeout.
func TimeoutsOf(timeout time.Duration) Timeouts {
	tick := cmp.Or(timeout, DefaultTimeout) / 30
	return Timeouts{Source: (20 * tick).Round(100 * time.Millisecond), Total: 29 * tick, lead: 7 * tick}
}

// describe returns the text of err for a report.
func (t *Task) describe(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, context.DeadlineExceeded):
		return noAnswer + t.timeouts().Source.String()
	}
	return err.Error()
}

// unanswered reports whether a part of the report is empty because time ran out.
func (r *Report) unanswered() bool {
	parts := []string{r.Nodes.Error, r.Tokens.Error, r.APIServers.Error, r.Etcd.Error}
	if r.Datastore != nil {
		parts = append(parts, r.Datastore.Error)
	}
	return slices.ContainsFunc(parts, func(e string) bool { return strings.Contains(e, noAnswer) })
}

// hasSlowMember reports whether a member of etcd has not answered although its Node is Ready.
func (r *Report) hasSlowMember() bool {
	return slices.ContainsFunc(r.Etcd.Members, func(m Member) bool {
		isReady := func(n Node) bool { return n.Name == m.Name && n.Ready }
		return m.Error != "" && slices.ContainsFunc(r.Nodes.Items, isReady)
	})
}

// waitLonger is the advice for a report that more time may change.
func (r *Report) waitLonger(reason string) faults.Action {
	longer := 10 * cmp.Or(r.timeout, DefaultTimeout)
	return faults.Here.Run(reason+", wait longer", fmt.Sprintf("hactl status --timeout %.0fs", longer.Seconds()))
}
