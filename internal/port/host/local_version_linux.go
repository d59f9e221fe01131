package host

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// largestWrapper is the size up to which a file may be a script or a link that starts another program.
const largestWrapper = 16 << 20

// cachedVersion starts a large program only if its file has changed since it last printed its
// version. Without nodeinfo.ProgramCache, it keeps nothing.
func (l *Local) cachedVersion(ctx context.Context, program string) ([]byte, error) {
	var s unix.Stat_t
	err := unix.Lstat(program, &s)
	if err != nil || !filepath.IsAbs(program) || s.Size <= largestWrapper || unix.Access(program, unix.X_OK) != nil {
		return l.Exec(ctx, program, "--version")
	}
	// The identity comes last, so that half an entry does not match.
	identity := fmt.Appendln(nil, "of", s.Dev, s.Ino, s.Size, s.Ctim.Nano())
	entry := filepath.Join(l.root, nodeinfo.ProgramCache, filepath.Base(program))
	cached, _ := os.ReadFile(entry)
	version, known := bytes.CutSuffix(cached, identity)
	if known {
		return version, nil
	}
	version, err = l.Exec(ctx, program, "--version")
	if err == nil {
		_ = os.WriteFile(entry, append(version, identity...), 0o600)
	}
	return version, err
}
