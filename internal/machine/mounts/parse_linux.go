package mounts

import (
	"strings"

	"github.com/moby/sys/mountinfo"
)

// Parse returns the mounts in their order. It leaves out a line that it cannot read, such as the last of a text
// that was cut.
func Parse(text string) (list []Mount) {
	for line := range strings.Lines(text) {
		found, _ := mountinfo.GetMountsFromReader(strings.NewReader(line), nil)
		for _, m := range found {
			options := strings.Split(m.Options+","+m.VFSOptions, ",")
			list = append(list, Mount{Point: m.Mountpoint, Root: m.Root, Type: m.FSType, Source: m.Source, Options: options})
		}
	}
	return list
}
