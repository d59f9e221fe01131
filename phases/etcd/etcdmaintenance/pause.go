package etcdmaintenance

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// usualRate is how many bytes of data etcd defragments in a second.
const usualRate = 70e6

// expected returns how long the next member will pause: as long as an earlier one, if there was one.
func (t *Task) expected(r etcd.Report) time.Duration {
	return cmp.Or(t.longest, time.Duration(live(r)/usualRate)*time.Second).Round(time.Second)
}

// pause defragments a member.
func (t *Task) pause(ctx context.Context, m etcd.MemberHealth, expected time.Duration) error {
	began, text := time.Now(), fmt.Sprintf("%s defragments its database of %s", m.Title(), report.Size(m.Size))
	workflow.Report(ctx, text)
	defer wait.Show(ctx, func() string {
		return fmt.Sprintf("%s: %s of about %s", text, time.Since(began).Round(time.Second), max(expected, time.Second))
	})()
	err := t.Etcd.Defragment(ctx, m.ID)
	t.longest = max(t.longest, time.Since(began))
	return err
}

// checkSpace returns a fault if this machine's member has no room for a second copy of its data.
// The disks of the others cannot be seen.
func (t *Task) checkSpace(ctx context.Context, r etcd.Report) error {
	if t.Host == nil || t.Data == nil || t.DataDir == "" || t.defragmented[t.Data.Member] {
		return nil
	}
	return disk.CheckSpace(ctx, t.Host, "a defragmentation", 0, disk.Need{Dir: t.DataDir, Bytes: live(r) + live(r)/10})
}

// checkProbes refuses a pause in which the kubelet would kill etcd or the API server: their
// liveness probes read the database.
func (t *Task) checkProbes(ctx context.Context, r etcd.Report) error {
	limit, pause := t.probeLimit(ctx), t.expected(r)
	if limit == 0 || 2*pause < limit {
		return nil
	}
	what := fmt.Sprintf("a member will pause for about %s, and the kubelet may kill it or its API server after %s", pause, limit)
	const fix = "raise livenessProbe.failureThreshold in etcd.yaml and kube-apiserver.yaml, on one machine after the other"
	if pause >= limit && !t.AllowOutage && !t.full {
		return faults.CodeUnsafe.Fault(what, nil, fix+", "+again, "to accept the restarts: --allow-outage")
	}
	if !t.warned {
		t.warned = true
		workflow.Warn(ctx, what+"; "+fix)
	}
	return nil
}

// probeLimit returns how long the liveness probes beside this machine's member may fail, zero if
// there are none.
func (t *Task) probeLimit(ctx context.Context) (limit time.Duration) {
	if t.Host == nil {
		return 0
	}
	for _, name := range []string{roster.Etcd, roster.APIServer} {
		pod, err := staticpod.Read(ctx, t.Host, config.ManifestsDir, name)
		if err != nil {
			break
		}
		if p := staticpod.Main(pod).LivenessProbe; p != nil {
			own := time.Duration(cmp.Or(p.FailureThreshold, 3)*cmp.Or(p.PeriodSeconds, 10)) * time.Second
			limit = min(cmp.Or(limit, own), own)
		}
	}
	return limit
}
