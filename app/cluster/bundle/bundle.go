// Package bundle writes and reads the archive that takes release files and images to hosts without
// Internet access. It is an uncompressed ZIP file, so that each host can be sent its part without
// unpacking. Its sums detect damage; they do not say who made it.
package bundle

import (
	"archive/zip"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/addons/chart"
)

const (
	format    = 1
	indexName = "bundle.json"
	blobDir   = "blobs/sha256/"

	maxIndex   = 8 << 20
	maxEntries = 20000
	maxBlob    = 16 << 30
)

// index lists the content. All content is stored below blobDir, by its SHA-256.
type index struct {
	Format int `json:"format"`
	// Files are by their place on a mirror.
	Files map[string]v1.Hash `json:"files"`
	// Images are by architecture and name.
	Images map[string]map[string]image `json:"images"`
	// Charts are by their origins.
	Charts map[string]storedChart `json:"charts,omitempty"`
}

type image struct {
	Manifest v1.Descriptor `json:"manifest"`
	// Blobs are the configuration, the layers and the manifest.
	Blobs []v1.Hash `json:"blobs"`
}

// Bundle is a verified bundle.
type Bundle struct {
	index
	archive *zip.ReadCloser
	blobs   map[string]*zip.File // by their sums
}

// Open reads all of a bundle, and returns a *faults.Fault unless it is intact. The caller closes it.
func Open(ctx context.Context, file string) (*Bundle, error) {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return nil, faults.CodeUsage.Fault(file+" is not a regular file", err, "name the file that hactl cluster bundle wrote")
	}
	b := &Bundle{blobs: map[string]*zip.File{}}
	var err error
	if b.archive, err = zip.OpenReader(file); err == nil {
		if err = b.verify(ctx); err == nil {
			return b, nil
		}
		b.Close()
	}
	return nil, faults.CodePreflight.Fault(file+" is not an intact bundle", err,
		"copy it again, or make a new one: hactl cluster bundle FILE")
}

// Close closes the file.
func (b *Bundle) Close() { _ = b.archive.Close() }

func (b *Bundle) verify(ctx context.Context) error {
	if len(b.archive.File) > maxEntries {
		return fmt.Errorf("it has more than %d entries", maxEntries)
	}
	for _, f := range b.archive.File {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := b.readEntry(f); err != nil {
			return fmt.Errorf("%s: %w", textfile.Foreign(f.Name), err)
		}
	}
	if b.Format != format {
		return fmt.Errorf("it has no %s of format %d", indexName, format)
	}
	for name, sum := range b.Files {
		if b.blobs[sum.Hex] == nil {
			return errors.New("it lacks " + textfile.Foreign(name))
		}
	}
	for origin, c := range b.Charts {
		if f := b.blobs[c.Archive.Hex]; f == nil || f.UncompressedSize64 > chart.MaxArchive {
			return errors.New("it lacks the chart " + textfile.Foreign(origin))
		}
	}
	for _, images := range b.Images {
		for name, img := range images {
			for _, sum := range img.Blobs {
				if b.blobs[sum.Hex] == nil {
					return errors.New("it lacks a part of " + textfile.Foreign(name))
				}
			}
		}
	}
	return nil
}

func (b *Bundle) readEntry(f *zip.File) error {
	if f.Method != zip.Store || f.UncompressedSize64 > maxBlob || f.Name == indexName && f.UncompressedSize64 > maxIndex {
		return errors.New("it is compressed or too large")
	}
	if f.Name == indexName {
		var text strings.Builder
		if err := copyFrom(&text, f.Open); err != nil {
			return err
		}
		return json.Unmarshal([]byte(text.String()), &b.index)
	}
	sum, err := sumOf(func(w io.Writer) error { return copyFrom(w, f.Open) })
	if err == nil && f.Name != blobDir+sum {
		err = errors.New("its content has another SHA-256")
	}
	b.blobs[sum] = f
	return err
}

func copyFrom(w io.Writer, open func() (io.ReadCloser, error)) error {
	r, err := open()
	if err != nil {
		return err
	}
	_, err = io.Copy(w, r)
	return errors.Join(err, r.Close())
}

func sumOf(write func(io.Writer) error) (string, error) {
	hash := sha256.New()
	err := write(hash)
	return fmt.Sprintf("%x", hash.Sum(nil)), err
}
