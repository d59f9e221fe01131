package requirements

import (
	"context"
	"regexp"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	kubelet "k8s.io/kubelet/config/v1beta1"

	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/port/host"
)

// reserveMiB returns how much of a disk with images and pods the kubelet keeps free.
func reserveMiB(k *kubelet.KubeletConfiguration, diskMiB int) (reserve int) {
	merges := k.MergeDefaultEvictionSettings != nil && *k.MergeDefaultEvictionSettings
	settings := kubeletconf.Settings{EvictionHard: k.EvictionHard, MergesEviction: merges}
	for _, signal := range []string{kubeletconf.NodeSpace, kubeletconf.ImageSpace} {
		threshold, _ := settings.Thresholds(signal)
		reserve = max(reserve, int(Threshold(threshold, int64(diskMiB)<<20)>>20))
	}
	return reserve
}

// Threshold returns how many bytes or inodes of that capacity an eviction threshold keeps free. It returns zero for
// a threshold that is off, or is not valid.
func Threshold(threshold string, capacity int64) int64 {
	if number, isShare := strings.CutSuffix(threshold, "%"); isShare {
		percent, err := strconv.ParseFloat(number, 64)
		if err != nil || percent >= 100 { // the kubelet takes 100% for off
			return 0
		}
		return int64(percent * float64(capacity) / 100)
	}
	quantity, err := resource.ParseQuantity(threshold)
	if err != nil {
		return 0
	}
	return quantity.Value()
}

var thresholdFlag = regexp.MustCompile(`(?m)^[^#]*--(config|config-dir|eviction-hard)[= ]`)

// hasOwnThresholds reports whether the machine gives its kubelet flags that can replace the cluster's thresholds.
func hasOwnThresholds(ctx context.Context, files host.Files) bool {
	for _, file := range []string{"/etc/default/kubelet", "/etc/sysconfig/kubelet"} {
		if text, _ := files.ReadHead(ctx, file, 64<<10); thresholdFlag.Match(text) {
			return true
		}
	}
	return false
}
