package snapshot

import (
	"archive/tar"
	"context"
	"io"

	"github.com/hactl/hactl/internal/certs/sealed"
)

// encrypt writes a plain archive again with the same parts, encrypted.
func (a *archive) encrypt(ctx context.Context, w io.Writer, lock sealed.Lock) error {
	if err := a.verify(ctx); err != nil { // the copy gets a new sum, which would hide the damage
		return err
	}
	content := io.NewSectionReader(a.file, a.from, a.to-a.from)
	t := tar.NewReader(content)
	m, err := readMetadata(t)
	if err != nil {
		return err
	}
	if m.Head != a.Head {
		return damaged("%s and its first line differ", metadataName)
	}
	var parts []source
	for _, p := range m.Parts {
		if h, err := t.Next(); err != nil || h.Name != p.Name || h.Size != p.Size {
			return damaged("%s is not as %s says", p.Name, metadataName)
		}
		at, err := content.Seek(0, io.SeekCurrent) // a reader of tar does not read ahead
		if err != nil {
			return err
		}
		parts = append(parts, source{p, io.NewSectionReader(content, at, p.Size)})
	}
	head := a.Head
	head.Encrypted = true
	return write(w, head, parts, &lock)
}
