// Package registryconf asks containerd whether it reads the directory with hactl's registry settings, and
// finds the lines that keep it from that. It changes nothing.
package registryconf

import (
	"context"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

// Dir has a hosts.toml for each registry.
const Dir = "/etc/containerd/certs.d"

// ownHeader begins each file that hactl writes there.
const ownHeader = "# Written by hactl"

// Use is what containerd makes of Dir. If it has not said, neither field is set.
type Use struct {
	Reads bool
	// Ignored says for people why it does not read it, and what to do.
	Ignored string
}

// Ask has the program merge, and migrate, its configuration files, as it does when it starts.
func Ask(ctx context.Context, on host.Machine, program string) Use {
	if program == "" {
		return Use{}
	}
	out, err := on.Probe(ctx, program, "config", "dump")
	if err != nil {
		return Use{}
	}
	d := parse(string(out))
	const lead = "containerd does not read hactl's registry settings, because "
	switch {
	case d.hasMirrors:
		return Use{Ignored: lead + "of registry.mirrors" + d.find(ctx, on, mirrorsLine) +
			". Move them to registries (hactl help hosts.md), then restart containerd"}
	case slices.ContainsFunc(strings.Split(d.configPath, ":"), func(dir string) bool { return path.Clean(dir) == Dir }):
		return Use{Reads: true}
	case d.configPath != "":
		value := regexp.MustCompile(`^\s*config_path\s*=\s*['"]` + regexp.QuoteMeta(d.configPath) + `['"]`)
		return Use{Ignored: lead + "of config_path" + d.find(ctx, on, value) + ". Set it to " + Dir + ", then restart containerd"}
	}
	return Use{} // what an empty path means depends on the version
}

// HasOwnFiles reports whether hactl has written settings for a registry.
func HasOwnFiles(ctx context.Context, files host.Reader) bool {
	dir, _ := files.Stat(ctx, Dir) // most machines have none
	return slices.ContainsFunc(dir.Names, func(name string) bool {
		head, _ := files.ReadHead(ctx, path.Join(Dir, name, "hosts.toml"), len(ownHeader))
		return string(head) == ownHeader
	})
}
