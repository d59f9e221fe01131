package atrest

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/hactl/hactl/internal/port/host"
)

// Save keeps the content of a key file in SavedDir. Its name there has a hash of the content, so it replaces no other keys.
func Save(ctx context.Context, files host.Files, name string, content []byte) error {
	return files.WriteFile(ctx, fmt.Sprintf("%s/%.8x-%s", SavedDir, sha256.Sum256(content), name), content, 0o600)
}
