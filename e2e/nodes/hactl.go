//go:build linux

package nodes

import (
	"context"
	"fmt"
)

// InstallHactl copies a hactl binary of this machine to every running node, with
// settings for the limits of this machine's kernel (see IgnoredChecks).
func (l *Lab) InstallHactl(ctx context.Context, binary string) error {
	return each(l.Nodes(), func(n *Node) error { return l.InstallHactlOn(ctx, n, binary) })
}

// InstallHactlOn does the same for one node, and leaves the others alone.
func (l *Lab) InstallHactlOn(ctx context.Context, n *Node, binary string) error {
	if err := n.CopyTo(ctx, binary, "/usr/local/bin/hactl", 0o755); err != nil {
		return err
	}
	checks := l.IgnoredChecks()
	if checks == "" || !n.Running() {
		return nil
	}
	settings := fmt.Sprintf("ignore-preflight-errors: [%s]\n", checks)
	return n.WriteFile(ctx, "/etc/hactl/config.yaml", []byte(settings), 0o644)
}
