package bundle

import (
	"maps"
	"path"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/prepare"
)

// otherDefaults returns the versions that the bundle has in place of this hactl's defaults, as one from an
// earlier release does. Without Internet access, a new bundle may be days away.
func (b *Bundle) otherDefaults(c *config.Cluster) nodeinfo.Versions {
	others := nodeinfo.Versions{}
	for _, arch := range slices.Sorted(maps.Keys(b.Images)) {
		defaults := (&prepare.Task{Role: prepare.Worker, Arch: arch, Cluster: c}).Files()
		for _, file := range slices.Sorted(maps.Keys(b.Files)) {
			if !slices.ContainsFunc(defaults, func(f prepare.File) bool { return f.Name == file }) {
				maps.Copy(others, versionOf(file, arch))
			}
		}
	}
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
