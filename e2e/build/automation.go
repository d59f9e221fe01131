//go:build linux

package build

import (
	"context"
	_ "embed"
	"path/filepath"
)

//go:embed scripts/automation.sh
var automationScript string

// Automation returns a tar file to unpack at the root of a bare node. It has Debian's Python,
// Ansible and cloud-init below /opt/automation, where systemd sees none of their units.
func Automation(ctx context.Context, o Options) (string, error) {
	bare, err := EnsureBare(ctx, o)
	if err != nil {
		return "", err
	}
	b, err := newBuilder(ctx, o)
	if err != nil {
		return "", err
	}
	dir, err := b.script(ctx, "automation", automationScript, "ROOT="+bare.Root)
	return filepath.Join(dir, "automation.tar"), err
}
