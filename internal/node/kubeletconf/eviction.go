package kubeletconf

import "strings"

// The signals for the free space of the kubelet's own disk, and of the disk with the images.
const (
	NodeSpace  = "nodefs.available"
	ImageSpace = "imagefs.available"
)

// Thresholds returns the limits for NodeSpace or ImageSpace, such as "15%"; "" is off. The user's hard thresholds replace
// all of the defaults, unless they are merged (KubeletConfiguration v1beta1, evictionHard).
func (s Settings) Thresholds(signal string) (hard, soft string) {
	all := s.thresholdsOf("eviction-hard", s.EvictionHard)
	hard, isSet := all[signal]
	if !isSet && (all == nil || s.MergesEviction) {
		hard = map[string]string{NodeSpace: "10%", ImageSpace: "15%"}[signal]
	}
	return hard, s.thresholdsOf("eviction-soft", s.EvictionSoft)[signal]
}

// thresholdsOf returns the limits in a flag such as --eviction-hard=nodefs.available<5%, or else the limits in the files.
func (s Settings) thresholdsOf(flag string, ofFiles map[string]string) map[string]string {
	list, isSet := s.Command.Flag(flag)
	if !isSet {
		return ofFiles
	}
	all := map[string]string{}
	for entry := range strings.SplitSeq(list, ",") {
		signal, threshold, _ := strings.Cut(entry, "<")
		all[strings.TrimSpace(signal)] = strings.TrimSpace(threshold)
	}
	return all
}
