package plan

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/node/cnifiles"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/addons/podnetwork"
)

// cniFilesOf returns the configurations of pod networks on a host, but not that of hactl's flannel,
// which a reset removes, nor those that the file gives it.
func (b *builder) cniFilesOf(h spec.Host) []string {
	return where(b.Facts(h).CNIFiles, func(name string) bool {
		file := path.Join(cnifiles.Dir, name)
		return file != podnetwork.ConfigFile && !slices.ContainsFunc(b.Spec.FilesOf(h), func(f spec.File) bool { return f.To == file })
	})
}

func cniPaths(names []string) string {
	var paths []string
	for _, name := range names {
		paths = append(paths, path.Join(cnifiles.Dir, name))
	}
	return textfile.Foreign(strings.Join(paths, " "))
}

// noteCNIFiles says what the pod network leaves on hosts that are reset.
func (b *builder) noteCNIFiles(hosts []spec.Host) {
	keepers := map[string][]string{}
	for _, h := range hosts {
		if files := cniPaths(b.cniFilesOf(h)); files != "" {
			keepers[files] = append(keepers[files], h.Name)
		}
	}
	for _, files := range slices.Sorted(maps.Keys(keepers)) {
		b.caveat(fmt.Sprintf("the pod network leaves %s on %s, with its devices, routes and rules; "+
			"before a host gets another pod network, remove that, and reboot", files, report.Names(keepers[files], report.Most)))
	}
}
