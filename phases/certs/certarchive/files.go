package certarchive

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

// The limits of a bundle. A CA with its key has less than 8 KiB.
const (
	maxFile  = 256 << 10 // bytes
	maxTotal = 2 << 20   // bytes
	maxFiles = 256
	maxDepth = 8
)

// refuse returns a *faults.Fault with an exit code.
func refuse(exit faults.Code, what string, why error, fixes ...string) error {
	return &faults.Fault{What: what, Why: why, Fixes: faults.Words(fixes...), Exit: exit}
}

// Content is one file.
type Content struct {
	Data []byte
	// Mode has no permission bits if the file comes from an archive.
	Mode fs.FileMode
	// Unread says why Data is empty: the file is too large or not regular.
	Unread string
}

// Files maps names in a bundle to files.
type Files map[string]Content

func (f Files) has(name string) bool {
	_, ok := f[name]
	return ok
}

func (f Files) names() []string { return slices.Sorted(maps.Keys(f)) }

// Read reads a directory. Files that are larger than 256 KiB or not regular come
// without content. Read returns a *faults.Fault for a directory with more than
// 256 files or 8 levels, which cannot be a certificates directory.
func Read(ctx context.Context, h host.Files, dir string) (Files, error) {
	files := Files{}
	if err := read(ctx, h, dir, "", files); err != nil {
		return nil, err
	}
	return files, nil
}

func read(ctx context.Context, h host.Files, dir, below string, files Files) error {
	at := path.Join(dir, below)
	info, err := h.Stat(ctx, at)
	switch {
	case errors.Is(err, fs.ErrNotExist) && below == "":
		return refuse(faults.CodeUsage, at+" does not exist", nil, "name the directory that the certificates were copied to")
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("read %s: %w", at, err)
	case err != nil:
		files[below] = Content{Unread: "is a dangling symbolic link"}
		return nil
	case len(files) >= maxFiles || strings.Count(below, "/") >= maxDepth:
		return refuse(faults.CodeUsage, fmt.Sprintf("%s is not a certificates directory: it has more than %d files or %d levels", dir, maxFiles, maxDepth), nil,
			"copy the certificates into a separate directory and name that")
	case !info.Mode.IsDir():
		return readFile(ctx, h, at, below, info, files)
	}
	for _, name := range info.Names {
		if err := read(ctx, h, dir, path.Join(below, name), files); err != nil {
			return err
		}
	}
	return nil
}

func readFile(ctx context.Context, h host.Files, at, below string, info host.Info, files Files) error {
	c := Content{Mode: info.Mode}
	switch {
	case !info.Mode.IsRegular():
		c.Unread = "is not a regular file"
	case info.Size > maxFile:
		c.Unread = fmt.Sprintf("has %d bytes, too many for a certificate", info.Size)
	default:
		var err error
		if c.Data, err = h.ReadFile(ctx, at); err != nil {
			return fmt.Errorf("read %s: %w", at, err)
		}
		if textfile.CheckEncoding(c.Data) != nil {
			c.Data = textfile.Decode(c.Data)
		}
	}
	files[below] = c
	return nil
}

// unfold renames files that lie in one folder under their names in Secret
// kubeadm-certs, as many guides copy them, to the names of the layout. Moved maps
// each new name to the old one.
func (l Layout) unfold(files Files) (unfolded Files, moved map[string]string) {
	unfolded, moved = maps.Clone(files), map[string]string{}
	for _, f := range l.files {
		if content, ok := files[f.key]; ok && f.key != f.name && !files.has(f.name) {
			unfolded[f.name], moved[f.name] = content, f.key
			delete(unfolded, f.key)
		}
	}
	return unfolded, moved
}

// Hash is the SHA-256 of a file's content in hexadecimal, as sha256sum prints it.
type Hash struct {
	SHA256 string `json:"sha256"`
	// Path is that on a node.
	Path string `json:"path"`
}

func (h Hash) String() string { return h.SHA256 + "  " + h.Path }

// Hashes returns the hashes of the files that a control plane trusts without
// further proof: the certificates of the CAs, the public keys of service accounts,
// and the files that are not certificates.
func (b *Bundle) Hashes() []Hash {
	var list []Hash
	names := []string{}
	for _, a := range b.Layout.authorities() {
		names = append(names, a.Cert)
	}
	names = append(names, b.Layout.at("sa.pub"))
	names = append(names, keyrings()...)
	for _, file := range b.Extras() {
		names = append(names, b.Layout.Name(file))
	}
	for _, name := range names {
		if b.Files.has(name) {
			list = append(list, Hash{fmt.Sprintf("%x", sha256.Sum256(b.Files[name].Data)), b.Layout.Path(name)})
		}
	}
	return list
}
