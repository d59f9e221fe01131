// Package cnifiles lists the configurations of pod networks on a machine. It changes none.
package cnifiles

import (
	"context"
	"path"
	"slices"

	"github.com/hactl/hactl/internal/port/host"
)

// Dir is where container runtimes look for them. A runtime uses only the first, by name.
const Dir = "/etc/cni/net.d"

// List returns the names of the configurations in Dir, sorted.
func List(ctx context.Context, files host.Files) (names []string) {
	dir, _ := files.Stat(ctx, Dir) // a bare machine does not have it
	for _, name := range slices.Sorted(slices.Values(dir.Names)) {
		// Podman's bridge and a loopback network are not pod networks, and sort after those.
		harmless := name == "87-podman-bridge.conflist" || name == "99-loopback.conf"
		if !harmless && slices.Contains([]string{".conf", ".conflist", ".json"}, path.Ext(name)) {
			names = append(names, name)
		}
	}
	return names
}
