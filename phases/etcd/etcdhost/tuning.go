package etcdhost

import (
	"context"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/capacity"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
)

// tuning returns the member's settings beyond the usual ones. A member that exists keeps its own. A
// new one gets at least the quota of the others, because a smaller one would stop the writes of all.
func (t *Task) tuning(ctx context.Context) (args []config.Arg) {
	live, _ := t.readMember(ctx) // one that cannot be read counts as new
	settings := etcd.Tuning(live.Command, nil)
	if live.Command == nil && t.othersQuota(ctx) > capacity.DefaultQuota {
		settings[etcd.QuotaFlag] = strconv.FormatInt(t.quota, 10)
	}
	maps.Copy(settings, t.Tuning)
	variables := t.dropIns(ctx)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		// etcd does not start with both a flag and its variable.
		if !strings.Contains(variables, "ETCD_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))+"=") {
			args = append(args, config.Arg{Name: name, Value: settings[name]})
		}
	}
	return args
}

// dropIns returns the text of the user's additions to the unit.
func (t *Task) dropIns(ctx context.Context) string {
	var text strings.Builder
	dir, _ := t.Host.Stat(ctx, etcdmember.UnitFile+".d") // most hosts have none
	for _, name := range dir.Names {
		data, _ := t.Host.ReadFile(ctx, path.Join(etcdmember.UnitFile+".d", name))
		text.Write(data)
	}
	return text.String()
}

// othersQuota returns the largest quota among the members at Endpoints, zero if none answers.
func (t *Task) othersQuota(ctx context.Context) int64 {
	if t.quota > 0 || len(t.Endpoints) == 0 {
		return t.quota
	}
	cluster, hangUp, err := t.dial(ctx, t.Endpoints)
	if err != nil {
		return 0
	}
	defer func() { _ = hangUp() }()
	report, _ := cluster.Health(ctx) // a join then fails with that error
	t.quota = capacity.LargestQuota(report)
	return t.quota
}
