package requirements_test

import (
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/requirements"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestADiskMustHoldTheInstallationAndTheKubeletsReserve(t *testing.T) {
	const gb = 1024
	for name, c := range map[string]struct {
		size, free  int
		thresholds  map[string]string
		merges, own bool
		fits        bool
	}{
		"Roomy":           {size: 20 * gb, free: 15 * gb, fits: true},
		"SmallCloudDisk":  {size: 5 * gb, free: 1500},
		"LargeButFull":    {size: 100 * gb, free: 10 * gb},
		"LowerThresholds": {size: 100 * gb, free: 10 * gb, thresholds: map[string]string{"nodefs.available": "5%"}, fits: true},
		"Merged":          {size: 100 * gb, free: 10 * gb, thresholds: map[string]string{"nodefs.available": "5%"}, merges: true},
		"Quantity":        {size: 100 * gb, free: 20 * gb, thresholds: map[string]string{"imagefs.available": "20Gi"}},
		"Off":             {size: 100 * gb, free: 2 * gb, thresholds: map[string]string{"imagefs.available": "100%"}, fits: true},
		"TheHostsOwn":     {size: 100 * gb, free: 2 * gb, own: true, fits: true},
		"Unknown":         {fits: true},
	} {
		cluster := &config.Cluster{}
		cluster.Kubelet.EvictionHard, cluster.Kubelet.MergeDefaultEvictionSettings = c.thresholds, &c.merges
		err := requirements.Judge(nodeinfo.Resources{DiskMiB: c.size, FreeMiB: c.free, OwnThresholds: c.own}, requirements.Node{Cluster: cluster})
		if (err == nil) != c.fits {
			t.Errorf("%s: %v", name, err)
		}
	}
}
