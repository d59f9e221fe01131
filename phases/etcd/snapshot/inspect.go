package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

// Inspected is the result of Inspect.
type Inspected struct {
	Stored
	Parts []Part `json:"parts"`
	// ConfigMaps has the data of the ConfigMaps with the cluster's configuration, by their names. Only Inspect sets it.
	ConfigMaps map[string]map[string]string `json:"configMaps,omitempty"`
}

// Content is an open archive, all of which is verified. The caller closes it.
type Content struct {
	Inspected
	// ID is the SHA-256 of the archive, in hexadecimal.
	ID string
	// DatabaseOnly says that the file is one of etcdctl, see OpenAny.
	DatabaseOnly bool

	files   archived
	db      *os.File
	summary database.Summary
}

// Close removes the copy of the database.
func (c *Content) Close() { _ = c.db.Close() } // it has no name

// Inspect verifies all of an archive and returns what is in it. The error is that of Open.
func Inspect(ctx context.Context, h host.Host, file string, key sealed.Key) (*Inspected, error) {
	c, err := Open(ctx, h, file, key)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	found := savedMaps{}
	for name, data := range c.files {
		_ = found.add(name, bytes.NewReader(data)) // the database has it, too
	}
	c.Inspected.ConfigMaps = found
	return &c.Inspected, nil
}

// Open verifies all of an archive and opens it. The error is a *faults.Fault if the archive
// is at fault, the key, or the space on the disk.
func Open(ctx context.Context, h host.Host, file string, key sealed.Key) (*Content, error) {
	db, err := database.NewScratch()
	if err != nil {
		return nil, err
	}
	c := &Content{db: db, files: archived{}}
	err = with(ctx, h, file, func(a *archive, size int64) error {
		c.Stored, c.ID = Stored{file, size, a.Head}, strings.TrimSpace(a.sum)
		if err := checkSpace(ctx, h, database.ScratchDir, size); err != nil {
			return err
		}
		if err := a.verify(ctx); err != nil { // before anyone is asked for a passphrase
			return err
		}
		return c.extract(ctx, a, key)
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = faults.CodeUsage.Fault(file+" does not exist", nil, "see what there is: hactl etcd snapshot list")
	}
	if err != nil {
		c.Close()
		return nil, sealed.Explain(file, err, "use another snapshot: hactl etcd snapshot list")
	}
	return c, nil
}

// extract verifies all of an archive, and keeps its database on the disk and the other
// parts in memory.
func (c *Content) extract(ctx context.Context, a *archive, key sealed.Key) error {
	var sum etcd.SnapshotSum
	var total int64
	parts, err := a.read(key, func(p Part, in io.Reader) (err error) {
		if p.Name == databaseName {
			return pipelined(metered(ctx, io.MultiWriter(c.db, &sum), "unpacked", p.Size), func(w io.Writer) error {
				_, err := io.Copy(w, in)
				return err
			})
		}
		if total += p.Size; total > maxFiles {
			return damaged("the files are too large")
		}
		c.files[p.Name], err = io.ReadAll(in)
		return err
	})
	if err != nil {
		return err
	}
	c.Parts = parts
	if err := sum.Check(); err != nil {
		return damaged("%w", err)
	}
	c.summary, err = database.Summarize(c.db)
	if revision, keys := c.summary.Revision, c.summary.Keys; err == nil && (revision != a.Revision || keys != a.Keys) {
		err = fmt.Errorf("the database has %d keys at revision %d, not %d at %d", keys, revision, a.Keys, a.Revision)
	}
	if err != nil {
		return damaged("%w", err)
	}
	return nil
}
