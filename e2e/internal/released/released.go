// Package released provides the source of the releases that hactl stays compatible with.
package released

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
)

// Latest is the newest release. It has all commands and fields of the earlier ones.
const Latest = "55ed36324c7e5b998a50f9cab1e9e64a9b4ddd92"

// Commits returns all releases, the oldest first.
func Commits() []string {
	return []string{
		"ed6b4ebad72762635ada1303044d86bd83f8f365",
		"4583e6758ae19537c34f869ff04d2fe99f89eb7e",
		"5eb0da7b444b49342a6294f638d5c14cd3cbfc11",
		"bf797ac52008bcb4cc4a316e44f52d281ccf61e1",
		"7b74339cb3010488c6f60d22320723cd86954495",
		"675be85583cd58c79dab3ee1e61b40147809197d",
		"83f4c09cce6a08a472e58d479eafb53900f08314",
		Latest,
	}
}

// Extract writes the source of a release, from the repository at root, into dir.
func Extract(ctx context.Context, root, commit, dir string) error {
	var stderr bytes.Buffer
	git := exec.CommandContext(ctx, "git", "-C", root, "archive", commit)
	git.Stderr = &stderr
	archive, err := git.Output()
	if err != nil {
		return fmt.Errorf("read commit %.7s: %w: %sthis needs a clone with history: git fetch --unshallow",
			commit, err, &stderr)
	}
	tar := exec.CommandContext(ctx, "tar", "-xf", "-", "-C", dir)
	tar.Stdin = bytes.NewReader(archive)
	if out, err := tar.CombinedOutput(); err != nil {
		return fmt.Errorf("extract commit %.7s: %w: %s", commit, err, out)
	}
	return nil
}
