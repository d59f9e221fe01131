//go:build linux

package build

import (
	"encoding/json"
	"errors"
	"os"
	"runtime"
	"strings"
)

// imageIndex lists the manifests of an image for several platforms.
type imageIndex struct {
	SchemaVersion int          `json:"schemaVersion"`
	MediaType     string       `json:"mediaType"`
	Manifests     []indexEntry `json:"manifests"`
}

type indexEntry struct {
	descriptor
	Platform platform `json:"platform"`
}

type platform struct {
	OS           string `json:"os"`
	Architecture string `json:"architecture"`
}

// addPlatform is fillRegistry for a storage that has these images for this machine's architecture.
// Each tag then names an index of both.
func addPlatform(dir, arch string, layers map[string]layer, images []image) error {
	store := imageStore{dir: dir}
	native, err := store.tagged(runtime.GOARCH, images)
	if err != nil {
		return err
	}
	if err := fillRegistry(dir, arch, layers, images); err != nil {
		return err
	}
	added, err := store.tagged(arch, images)
	if err != nil {
		return err
	}
	const kind = "index.v1+json"
	for i, img := range images {
		index, err := json.Marshal(imageIndex{2, ociImage + kind, []indexEntry{native[i], added[i]}})
		if err := errors.Join(err, store.tag(img, kind, index)); err != nil {
			return err
		}
	}
	return nil
}

// tagged returns an index entry for each image's current manifest, with arch as its platform.
func (s imageStore) tagged(arch string, images []image) ([]indexEntry, error) {
	var entries []indexEntry
	for _, img := range images {
		_, tag := img.inRegistry()
		link, err := os.ReadFile(s.path(tag, "link"))
		if err != nil {
			return nil, err
		}
		sum := strings.TrimPrefix(string(link), "sha256:")
		blob, err := os.Stat(s.path("blobs/sha256", sum[:2], sum, "data"))
		if err != nil {
			return nil, err
		}
		entries = append(entries, indexEntry{descriptor{ociImage + "manifest.v1+json", string(link), int(blob.Size())}, platform{"linux", arch}})
	}
	return entries, nil
}
