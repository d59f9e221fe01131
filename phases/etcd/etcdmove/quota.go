package etcdmove

import (
	"fmt"
	"strconv"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/capacity"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/templates/staticpod"
)

// CheckQuota refuses a new member that would lose the quota of the others unasked, or that would be
// full from its start. Either can make the whole cluster refuse writes. It needs CheckPhase's report.
func (t *Task) CheckQuota(local *config.LocalEtcd) error {
	present := capacity.LargestQuota(t.Report)
	keep := fmt.Sprintf(`add to etcd.local.extraArgs: {name: %s, value: "%d"}`, etcd.QuotaFlag, present)
	text, isSet := staticpod.Extra(local.ExtraArgs, etcd.QuotaFlag)
	quota, _ := strconv.ParseInt(text, 10, 64) // etcd takes its default for zero, and has no quota below that
	if quota == 0 {
		quota = capacity.DefaultQuota
	}
	if !isSet && present > quota {
		what := "the members of etcd have a quota of " + report.Size(present) + ", and the new one would have " + report.Size(quota)
		return faults.CodeUnsafe.Fault(what, nil, keep)
	}
	for _, m := range t.Report.Members {
		if quota > 0 && m.Size > capacity.Usable(quota) {
			what := "the database has " + report.Size(m.Size) + ", and the new member would have a quota of " + report.Size(quota)
			return faults.CodeUnsafe.Fault(what, nil, keep)
		}
	}
	return nil
}
