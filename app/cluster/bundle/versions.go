package bundle

import (
	"maps"
	"path"
	"slices"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// otherDefaults returns the versions that the bundle has in place of this hactl's defaults, as one from an
// earlier release does. Without Internet access, a new bundle may be days away.
func (b *Bundle) otherDefaults() nodeinfo.Versions {
	others := nodeinfo.Versions{}
	hasDefault := map[string]bool{}
	for _, arch := range slices.Sorted(maps.Keys(b.Images)) {
		for _, file := range slices.Sorted(maps.Keys(b.Files)) {
			for name, version := range versionOf(file, arch) {
				others[name] = version
				hasDefault[name] = hasDefault[name] || version == release.Software(name).Default()
			}
		}
	}
	maps.DeleteFunc(others, func(name, _ string) bool { return hasDefault[name] })
	return others
}

// versionOf returns the software of a release file, if users can choose its version; otherwise nil.
func versionOf(file, arch string) nodeinfo.Versions {
	for _, name := range []string{nodeinfo.Containerd, nodeinfo.Runc, nodeinfo.CNIPlugins} {
		guess := nodeinfo.Versions{}
		if guess.Set(name, path.Base(path.Dir(file))) != nil {
			continue
		}
		if (&prepare.Task{Arch: arch, Versions: guess}).UpdateFiles()[0].Name == file {
			return guess
		}
	}
	return nil
}
