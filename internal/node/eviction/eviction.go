// Package eviction compares a node's file systems with the thresholds at which its kubelet evicts pods.
package eviction

import (
	"fmt"
	"strconv"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/requirements"
	"github.com/hactl/hactl/internal/report"
)

// Configz is the part of a kubelet's answer at /configz that has its thresholds, by signal.
type Configz struct {
	Config struct {
		Hard map[string]string `json:"evictionHard"`
		Soft map[string]string `json:"evictionSoft"`
		// The kubelet deletes unused images once the disk is fuller than High, down to Low.
		High int64 `json:"imageGCHighThresholdPercent"`
		Low  int64 `json:"imageGCLowThresholdPercent"`
	} `json:"kubeletconfig"`
}

// Summary is the part of a kubelet's answer at /stats/summary that describes its file systems.
type Summary struct {
	Node struct {
		FS      usage `json:"fs"`
		Runtime struct {
			ImageFS usage `json:"imageFs"`
		} `json:"runtime"`
	} `json:"node"`
}

type usage struct {
	FreeBytes  int64 `json:"availableBytes"`
	Bytes      int64 `json:"capacityBytes"`
	UsedBytes  int64 `json:"usedBytes"`
	FreeInodes int64 `json:"inodesFree"`
	Inodes     int64 `json:"inodes"`
}

// marginPercent of a file system above its threshold is where the advice begins.
const marginPercent = 5

// fileSystem is one that the kubelet watches. A kubelet reports no paths, so dir is the usual one.
type fileSystem struct{ signal, holds, dir string }

var (
	nodeFS  = fileSystem{"nodefs", "the kubelet's directory", config.KubeletDir}
	imageFS = fileSystem{"imagefs", "the images", "/var/lib/containerd"}
)

// Shortage is space or inodes of a file system that are at or near a threshold.
type Shortage struct {
	fileSystem
	ofInodes              bool
	free, size, threshold int64
}

// Shortages returns at most one for the space, and one for the inodes, of each file system.
func Shortages(c Configz, s Summary) (list []Shortage) {
	node, images := s.Node.FS, s.Node.Runtime.ImageFS
	isOne := node.Bytes == images.Bytes && node.Inodes == images.Inodes
	for _, ofInodes := range []bool{false, true} {
		first, second := c.compare(nodeFS, node, ofInodes), c.compare(imageFS, images, ofInodes)
		if !ofInodes && c.hasNotCollected(images) {
			if second = (Shortage{}); isOne {
				first = second
			}
		}
		both := []Shortage{first, second}
		switch {
		case !isOne || !first.isNear() || !second.isNear():
		case second.threshold > first.threshold:
			both = both[1:]
		default:
			both = both[:1]
		}
		for _, s := range both {
			if s.isNear() {
				list = append(list, s)
			}
		}
	}
	return list
}

// hasNotCollected reports whether the space of a file system is in the range through which unused images take every
// node again and again. Only the kubelet knows which are unused, so they must at least be large enough for that.
func (c Configz) hasNotCollected(images usage) bool {
	high, low, percent := c.Config.High, c.Config.Low, images.Bytes/100
	isBelowHigh := images.Bytes-images.FreeBytes <= high*percent
	isAboveThreshold := images.FreeBytes >= c.compare(imageFS, images, false).threshold
	return high < 100 && isBelowHigh && isAboveThreshold && images.UsedBytes >= 2*(high-low)*percent
}

func (c Configz) compare(fs fileSystem, u usage, ofInodes bool) Shortage {
	s := Shortage{fileSystem: fs, ofInodes: ofInodes, free: u.FreeBytes, size: u.Bytes}
	if ofInodes {
		s.free, s.size = u.FreeInodes, u.Inodes
	}
	s.threshold = max(requirements.Threshold(c.Config.Hard[s.setting()], s.size), requirements.Threshold(c.Config.Soft[s.setting()], s.size))
	return s
}

func (s Shortage) setting() string {
	if s.ofInodes {
		return s.signal + ".inodesFree"
	}
	return s.signal + ".available"
}

// isNear is false for a threshold that is off, and for a file system without a number of inodes, such as btrfs.
// On a large disk with a small threshold, the margin is no larger than that threshold.
func (s Shortage) isNear() bool {
	margin := min(s.size/100*marginPercent, s.threshold)
	return s.size > 0 && s.threshold > 0 && s.free < s.threshold+margin
}

func (s Shortage) String() string {
	amount, unit := report.Size, "space"
	if s.ofInodes {
		amount, unit = func(n int64) string { return strconv.FormatInt(n, 10) }, "inodes"
	}
	return fmt.Sprintf("the file system of %s (by default %s) is short of %s: %s of %s are free, and the kubelet evicts pods below %s (%s)",
		s.holds, s.dir, unit, amount(s.free), amount(s.size), amount(s.threshold), s.setting())
}

// Command returns the command that lists the largest directories of the file system.
func (s Shortage) Command() string {
	flags := "-xh"
	if s.ofInodes {
		flags += " --inodes"
	}
	return fmt.Sprintf(`du %s "$(stat -Lc %%m %s)" | sort -h | tail`, flags, s.dir)
}
