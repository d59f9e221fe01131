// Package released provides the source of the release that hactl stays compatible with.
package released

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
)

// Commit is the release.
const Commit = "ed6b4ebad72762635ada1303044d86bd83f8f365"

// Extract writes the source of the release, from the repository at root, into dir.
func Extract(ctx context.Context, root, dir string) error {
	var stderr bytes.Buffer
	git := exec.CommandContext(ctx, "git", "-C", root, "archive", Commit)
	git.Stderr = &stderr
	archive, err := git.Output()
	if err != nil {
		return fmt.Errorf("read commit %.7s: %w: %sthis needs a clone with history: git fetch --unshallow",
			Commit, err, &stderr)
	}
	tar := exec.CommandContext(ctx, "tar", "-xf", "-", "-C", dir)
	tar.Stdin = bytes.NewReader(archive)
	if out, err := tar.CombinedOutput(); err != nil {
		return fmt.Errorf("extract commit %.7s: %w: %s", Commit, err, out)
	}
	return nil
}
