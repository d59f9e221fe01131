// Package registries says whether this machine's containerd ignores the registry settings that hactl has written.
package registries

import (
	"context"
	"slices"

	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/registryconf"
	"github.com/hactl/hactl/internal/port/host"
)

// Ignored returns the cause and its fix, or "". It looks for containerd in dirs, and in the usual places.
func Ignored(ctx context.Context, on host.Host, dirs []string) string {
	if !registryconf.HasOwnFiles(ctx, on) {
		return ""
	}
	program := nodefiles.Program(ctx, on, "containerd", slices.Concat(dirs, kubeletunit.ProgramDirs()))
	return registryconf.Ask(ctx, on, program).Ignored
}
