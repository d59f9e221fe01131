package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
)

// How long a host may take to read or write its record. A worker or a load balancer must not hold up a recovery.
const (
	recordLimit          = time.Minute
	untrustedRecordLimit = 10 * time.Second
)

// ErrOvertaken is in the error of a run that has stopped, because another one has changed the cluster.
var ErrOvertaken = errors.New("its plan may no longer fit the cluster, so it changes nothing more")

// SeeStatus is the only advice of a run that may have been overtaken.
var SeeStatus = faults.Operator.Run("see where the cluster stands", "hactl cluster status")

// lastRun is the content of state.LastRunFile.
type lastRun struct {
	Run string `json:"run"`
	// Serial differs for each change, so that a plan which another run has made in between does not outlast it.
	Serial   int    `json:"serial"`
	Operator string `json:"operator"`
	// Time is when the run made its first change, by the operator's clock. It decides nothing.
	Time time.Time `json:"time"`
}

// parseLastRun returns the zero value for a record that is missing or damaged.
func parseLastRun(record string) lastRun {
	var r lastRun
	if json.Unmarshal([]byte(record), &r) != nil {
		return lastRun{}
	}
	return r
}

// encode returns "" for the zero value.
func (r lastRun) encode() string {
	if r.Run == "" {
		return ""
	}
	data, _ := json.Marshal(r) // fails only after the year 9999
	return string(data)
}

// byWhom says who has begun a run, and when.
func (r lastRun) byWhom() string {
	return "by " + textfile.Foreign(r.Operator) + " on " + r.Time.UTC().Format("2006-01-02 15:04:05 MST")
}

func overtakenBy(other lastRun) error {
	return faults.CodeUnsafe.Fault("this run was overtaken "+other.byWhom(), ErrOvertaken).With(SeeStatus)
}

// refusalBy explains the record for which one host has refused a run that the control planes still confirm.
func refusalBy(record string) error {
	why := errors.New(state.LastRunFile + " has changed during this run")
	if other := parseLastRun(record); other.Run != "" {
		why = errors.New("it says that this run was overtaken there " + other.byWhom())
	}
	return faults.CodeUnsafe.Fault(remote.ErrFenced.Error(), why).With(SeeStatus)
}

// readLastRun returns the host's record, "" if it has none. With a fence, that is the record which the fence leaves.
func (h *Host) readLastRun(ctx context.Context, fence *remote.Fence) (string, error) {
	limit := recordLimit
	if h.Role.Untrusted() {
		limit = untrustedRecordLimit
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, remote.ErrSilent)
	defer cancel()
	call := Call{Argv: []string{"head", "-qc", strconv.Itoa(remote.RecordSize), state.SpareLastRunFile, state.LastRunFile}}
	record, err := h.run(ctx, call, fence)
	if errors.Is(err, remote.ErrDisconnected) {
		record, err = h.run(ctx, call, fence)
	}
	if err != nil && Exit(err).Status != 1 { // with 1, head says that a file is missing
		return "", err
	}
	return string(record[:min(len(record), remote.RecordSize)]), nil
}
