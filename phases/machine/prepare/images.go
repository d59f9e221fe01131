package prepare

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// ImagesFile is an OCI image layout in a mirror directory.
	ImagesFile = "images.tar"
	// ImageNameKey is the annotation with the name of each image in it.
	ImageNameKey = "io.containerd.image.name"

	// pinnedLabel keeps the kubelet from deleting an unused image, which it could not pull again.
	pinnedLabel = "io.cri-containerd.pinned"
	// ownLabel tells hactl's pins from those of others.
	ownLabel = "hactl.io/pinned"
)

func imagesPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "images", Title: "import and pin the images of a mirror directory",
		Flags: []string{"mirror"},
		Reads: []string{"MIRROR/" + ImagesFile}, Writes: []string{"the images of containerd"},
		Skip: unlessNode, Observe: observeImages, Apply: importImages,
	}
}

func observeImages(ctx context.Context, t *Task) (workflow.State, error) {
	offered, err := t.offeredImages(ctx)
	if err != nil || len(offered) == 0 {
		return workflow.Done, err
	}
	pinned, _ := t.pinnedImages(ctx) // the import reports the error; a dry run may have no runtime
	maps.DeleteFunc(offered, func(name, digest string) bool { return pinned[name] == digest })
	return workflow.DoneIf(len(offered) == 0, nil)
}

func importImages(ctx context.Context, t *Task) error {
	offered, err := t.offeredImages(ctx)
	if err != nil {
		return err
	}
	if _, err := t.Host.Exec(ctx, t.ctr(ctx, "images", "import", t.Source.Address(ImagesFile))...); err != nil {
		return faults.CodeFailed.Fault("cannot import "+t.Source.Address(ImagesFile), err,
			"check that the runtime is containerd, that ctr is installed, and that /var/lib/containerd has room", sameAgain)
	}
	if t.DryRun {
		return nil
	}
	if err := t.unpinUnused(ctx, offered); err != nil {
		return fmt.Errorf("unpin earlier images: %w", err)
	}
	for name := range offered {
		if _, err := t.Host.Exec(ctx, t.ctr(ctx, "images", "label", name, pinnedLabel+"=pinned", ownLabel+"=true")...); err != nil {
			return fmt.Errorf("pin %s: %w", name, err)
		}
	}
	return nil
}

// unpinUnused spares what runs now, which a rollback needs, and every pause image: an upgrade does
// not change the one in containerd's configuration.
func (t *Task) unpinUnused(ctx context.Context, offered map[string]string) error {
	pinned, err := t.pinnedImages(ctx)
	if err != nil {
		return err
	}
	containers, err := t.Host.Probe(ctx, t.ctr(ctx, "containers", "list")...)
	if err != nil {
		return err
	}
	used := strings.Fields(string(containers))
	for name := range pinned {
		if offered[name] != "" || slices.Contains(used, name) || strings.HasPrefix(path.Base(name), "pause:") {
			continue
		}
		if _, err := t.Host.Exec(ctx, t.ctr(ctx, "images", "label", name, pinnedLabel+"=", ownLabel+"=")...); err != nil {
			return err
		}
	}
	return nil
}

func (t *Task) ctr(ctx context.Context, args ...string) []string {
	program := t.find(ctx, "ctr")
	if program == "" {
		program = "ctr"
	}
	return append([]string{program, "--address", strings.TrimPrefix(t.Socket, "unix://"), "--namespace", "k8s.io"}, args...)
}

// pinnedImages returns the digests of the images that hactl has pinned, by name.
func (t *Task) pinnedImages(ctx context.Context) (map[string]string, error) {
	out, err := t.Host.Probe(ctx, t.ctr(ctx, "images", "list")...)
	pinned := map[string]string{}
	for line := range strings.Lines(string(out)) { // REF TYPE DIGEST SIZE PLATFORMS LABELS
		if f := strings.Fields(line); len(f) > 3 && strings.Contains(line, ownLabel+"=true") {
			pinned[f[0]] = f[2]
		}
	}
	return pinned, err
}

// offeredImages returns the digests of the images in the mirror, by name.
func (t *Task) offeredImages(ctx context.Context) (map[string]string, error) {
	file := t.Source.Address(ImagesFile)
	if !path.IsAbs(file) || !t.exists(ctx, file) {
		return nil, nil
	}
	f, err := t.Host.Open(ctx, file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	images, err := readImageIndex(tar.NewReader(f))
	if err != nil {
		return nil, faults.CodeUsage.Fault(file+" is not an OCI archive of named images", err,
			"write it with ctr images export, or remove it")
	}
	return images, nil
}

func readImageIndex(archive *tar.Reader) (map[string]string, error) {
	for name := ""; name != "index.json"; {
		entry, err := archive.Next()
		if err != nil {
			return nil, fmt.Errorf("look for index.json: %w", err)
		}
		name = path.Clean(entry.Name)
	}
	var index struct {
		Manifests []struct {
			Digest      string
			Annotations map[string]string
		}
	}
	if err := json.NewDecoder(io.LimitReader(archive, textLimit)).Decode(&index); err != nil {
		return nil, fmt.Errorf("read index.json: %w", err)
	}
	images := map[string]string{}
	for _, m := range index.Manifests {
		name := m.Annotations[ImageNameKey]
		if name == "" || name[0] == '-' || m.Digest == "" {
			return nil, errors.New("an image has no digest or no valid " + ImageNameKey)
		}
		images[name] = m.Digest
	}
	return images, nil
}
