package etcdmove

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
)

func TestNewMemberKeepsTheQuota(t *testing.T) {
	const gib = 1 << 30
	for name, c := range map[string]struct {
		present, size, named int64
		refused              bool
	}{
		"the default":             {present: 2 * gib, size: gib},
		"a larger one is lost":    {present: 8 * gib, size: gib, refused: true},
		"a larger one is kept":    {present: 8 * gib, size: 3 * gib, named: 8 * gib},
		"a smaller one is chosen": {present: 8 * gib, size: gib, named: 4 * gib},
		"the data does not fit":   {present: 8 * gib, size: 5 * gib, named: 4 * gib, refused: true},
	} {
		task, local := &Task{}, &config.LocalEtcd{}
		task.Report.Members = []etcd.MemberHealth{{Quota: c.present, Size: c.size}}
		if c.named > 0 {
			local.ExtraArgs = []config.Arg{{Name: etcd.QuotaFlag, Value: fmt.Sprint(c.named)}}
		}
		if err := task.CheckQuota(local); c.refused != (err != nil) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
