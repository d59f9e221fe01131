package database

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
)

// ErrChanging means that a member has written to its database during a copy.
var ErrChanging = errors.New("etcd writes to its database")

// metaSize covers the two meta pages of a bbolt file, whatever its page size.
const metaSize = 128 << 10

// Copy writes everything that a member has stored into an empty file, also what only its log has. It takes no lock, so
// it works with a member that runs without a quorum. It returns ErrChanging if the member has committed meanwhile:
// until then, bbolt overwrites no page that the meta pages lead to.
func Copy(ctx context.Context, from Dirs, to *os.File) error {
	in, err := os.Open(file(from.Data))
	if err != nil {
		return err
	}
	defer in.Close()
	before, err := io.ReadAll(io.NewSectionReader(in, 0, metaSize))
	if err != nil {
		return err
	}
	if _, err := io.Copy(to, in); err != nil {
		return fmt.Errorf("copy the database of etcd: %w", err)
	}
	after, err := io.ReadAll(io.NewSectionReader(in, 0, metaSize))
	if err != nil {
		return err
	}
	if !bytes.Equal(before, after) {
		return ErrChanging
	}
	return guard(func() error { return replay(ctx, from.log(), pathOf(to)) })
}

// Open opens the database in a data directory for Values, without what only its log has. The caller closes it.
func Open(dataDir string) (*os.File, error) { return os.Open(file(dataDir)) }
