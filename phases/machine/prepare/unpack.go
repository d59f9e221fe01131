package prepare

import (
	"archive/tar"
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
)

const (
	unpackedLimit = 1 << 30
	entryLimit    = 1000
)

// unpack stages the binaries in the archive of a release, and removes the archive.
func (t *Task) unpack(ctx context.Context, r release, archive string) error {
	f, err := t.Host.Open(ctx, archive)
	if err != nil {
		return err
	}
	defer f.Close()
	err = extract(bufio.NewReaderSize(f, 1<<16), r, func(name string, content io.Reader) error {
		return t.Host.Create(ctx, r.staged(name), 0o755, func(w io.Writer) error {
			_, err := io.Copy(w, content)
			return err
		})
	})
	if _, ofDisk := errors.AsType[*fs.PathError](err); ofDisk || ctx.Err() != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	if err != nil {
		return faults.CodeFailed.Fault("cannot unpack "+t.Source.Address(r.file), err,
			"it is not the project's release file: copy it and its checksum again from https://"+r.file)
	}
	return t.Host.Remove(ctx, archive)
}

// extract calls create for each binary of the release in a compressed tar archive. A name has no
// directory, and links are never followed.
func extract(compressed io.Reader, r release, create func(name string, content io.Reader) error) error {
	plain, err := gzip.NewReader(compressed)
	if err != nil {
		return err
	}
	archive := tar.NewReader(plain)
	seen := map[string]bool{}
	room := int64(unpackedLimit)
	for entries := 1; ; entries++ {
		entry, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF):
			return r.complete(seen)
		case err != nil:
			return err
		case entries > entryLimit:
			return fmt.Errorf("it has more than %d entries", entryLimit)
		case path.IsAbs(entry.Name) || slices.Contains(strings.Split(entry.Name, "/"), ".."):
			return fmt.Errorf("its entry %.200q leads out of the archive", entry.Name)
		case entry.Size > room:
			return fmt.Errorf("it unpacks to more than %d MiB", unpackedLimit>>20)
		}
		room -= max(entry.Size, 0)
		name := path.Base(entry.Name)
		wanted := slices.Contains(r.binaries, name) || r.whole && entry.Mode&0o111 != 0
		if entry.Typeflag != tar.TypeReg || !wanted {
			continue
		}
		if seen[name] {
			return fmt.Errorf("it has %.200q twice", name)
		}
		seen[name] = true
		if err := create(name, archive); err != nil {
			return err
		}
	}
}

func (r release) complete(seen map[string]bool) error {
	for _, name := range r.binaries {
		if !seen[name] {
			return errors.New("it has no file " + name)
		}
	}
	return nil
}
