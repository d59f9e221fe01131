package eviction

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
)

func TestShortages(t *testing.T) {
	const defaults = `"evictionHard": {"nodefs.available": "10%", "nodefs.inodesFree": "5%", "imagefs.available": "15%", "imagefs.inodesFree": "5%"}`
	disk := func(freeGB, sizeGB, freeInodes, inodes int64) string {
		return fmt.Sprintf(`{"availableBytes": %d, "capacityBytes": %d, "inodesFree": %d, "inodes": %d}`, freeGB*1e9, sizeGB*1e9, freeInodes, inodes)
	}
	const collects = defaults + `, "imageGCHighThresholdPercent": 85, "imageGCLowThresholdPercent": 80`
	withImages := func(freeGB, imagesGB int64) string {
		return fmt.Sprintf(`{"usedBytes": %d, %s`, imagesGB*1e9, disk(freeGB, 100, 900, 1000)[1:])
	}
	roomy := disk(400, 500, 9000, 10000)
	for name, c := range map[string]struct {
		thresholds, node, images string
		want                     []string
	}{
		"Roomy":            {defaults, roomy, roomy, nil},
		"OneDiskNear":      {defaults, disk(19, 100, 900, 1000), disk(19, 100, 900, 1000), []string{"imagefs.available"}},
		"OldImages":        {collects, disk(17, 100, 900, 1000), withImages(17, 60), nil},
		"FewImages":        {collects, disk(17, 100, 900, 1000), withImages(17, 2), []string{"imagefs.available"}},
		"CollectionFails":  {collects, disk(13, 100, 900, 1000), withImages(13, 60), []string{"imagefs.available"}},
		"OneDiskFull":      {defaults, disk(1, 100, 900, 1000), disk(1, 100, 900, 1000), []string{"imagefs.available"}},
		"TwoDisksFull":     {defaults, disk(1, 100, 900, 1000), disk(1, 50, 900, 1000), []string{"nodefs.available", "imagefs.available"}},
		"OwnDiskHasRoom":   {defaults, disk(19, 100, 900, 1000), roomy, nil},
		"Inodes":           {defaults, disk(90, 100, 100, 5000), roomy, []string{"nodefs.inodesFree"}},
		"Btrfs":            {defaults, disk(90, 100, 0, 0), disk(90, 100, 0, 0), nil},
		"Off":              {`"evictionHard": {"nodefs.available": "0%", "imagefs.available": "100%"}`, disk(1, 100, 1, 1000), disk(1, 50, 1, 1000), nil},
		"Soft":             {`"evictionSoft": {"nodefs.available": "30Gi"}`, disk(35, 100, 900, 1000), roomy, []string{"nodefs.available"}},
		"SmallOnLargeDisk": {`"evictionHard": {"nodefs.available": "1Gi"}`, disk(40, 1000, 900, 1000), roomy, nil},
	} {
		var config Configz
		var summary Summary
		if err := errors.Join(json.Unmarshal([]byte(`{"kubeletconfig": {`+c.thresholds+`}}`), &config),
			json.Unmarshal([]byte(`{"node": {"fs": `+c.node+`, "runtime": {"imageFs": `+c.images+`}}}`), &summary)); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, s := range Shortages(config, summary) {
			got = append(got, s.setting())
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
