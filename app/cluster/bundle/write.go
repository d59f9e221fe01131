package bundle

import (
	"archive/zip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"

	"github.com/hactl/hactl/app/cluster/registry"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// Order says what a bundle is for, and where its content comes from.
type Order struct {
	Spec  *spec.Spec
	Archs []string
	// From is the version that an upgrade begins with, or else the file's.
	From string
	// Releases has its Source and Checksums set.
	Releases *prepare.Task
	// RegistryMirror, if set, is asked instead of the images' own registries.
	RegistryMirror string
	// Render returns the manifest that helm makes of a chart.
	Render func(ctx context.Context, c *spec.Chart, archive []byte) ([]byte, error)
}

// Contents says what a bundle has.
type Contents struct {
	Versions []string `json:"versions"`
	Archs    []string `json:"architectures"`
	Files    int      `json:"files"`
	Images   int      `json:"images"`
	Charts   int      `json:"charts,omitempty"`
	// LeftOut is the image of the policy controller, if the registry lacks it and the file does not ask for it.
	LeftOut string `json:"leftOut,omitempty"`
}

type writer struct {
	Order
	index
	archive *zip.Writer
	written map[v1.Hash]bool
	client  *registry.Client
	leftOut string
}

// Write downloads and verifies what hosts of all roles need. After an error, w has no valid bundle.
func Write(ctx context.Context, to io.Writer, o Order) (Contents, error) {
	w := &writer{Order: o, archive: zip.NewWriter(to), written: map[v1.Hash]bool{}, client: registry.New(o.Spec)}
	w.index = index{Format: format, Files: map[string]v1.Hash{}, Images: map[string]map[string]image{}}
	c := Contents{Versions: way(o.From, o.Spec.Cluster.Version), Archs: o.Archs, Charts: len(o.Spec.Charts)}
	if err := w.addCharts(ctx); err != nil {
		return c, err
	}
	for _, arch := range o.Archs {
		w.Images[arch] = map[string]image{}
		for _, d := range o.demands(arch) {
			if err := w.add(ctx, d); err != nil {
				return c, err
			}
		}
		if err := w.addRuntimeFix(ctx, arch); err != nil {
			return c, err
		}
		c.Files, c.Images = len(w.Files), c.Images+len(w.Images[arch])
	}
	c.LeftOut = w.leftOut
	entry, err := w.archive.CreateHeader(&zip.FileHeader{Name: indexName})
	if err != nil {
		return c, err
	}
	return c, errors.Join(json.NewEncoder(entry).Encode(w.index), w.archive.Close())
}

// demands cover hosts that join before the upgrade and after it. Only its static pods can need
// something on a worker that a control plane does not.
func (o Order) demands(arch string) (list []Demand) {
	for _, from := range []string{o.From, o.Spec.Cluster.Version} {
		list = append(list, Demand{Role: spec.ControlPlane, Arch: arch, From: from, New: true})
		if len(staticPodImages(o.Spec, spec.Worker)) > 0 {
			list = append(list, Demand{Role: spec.Worker, Arch: arch, From: from, New: true})
		}
		if len(o.Spec.Present(spec.Etcd)) > 0 {
			list = append(list, Demand{Role: spec.Etcd, Arch: arch, From: from, New: true})
		}
	}
	return list
}

func (w *writer) add(ctx context.Context, d Demand) error {
	n, err := needsOf(w.Spec, d)
	if err != nil {
		return err
	}
	for _, f := range n.files {
		if err := w.addFile(ctx, w.Releases.Offered(ctx, f)); err != nil {
			return err
		}
		if d.Role == spec.Etcd { // it may join members that run kubeadm's release
			if err := w.addFirstOffered(ctx, f.Alternatives()[1:]); err != nil {
				return err
			}
		}
	}
	for _, name := range w.withoutLackingController(ctx, w.withPreferred(ctx, n, d.Arch), d.Arch) {
		if err := w.addImage(ctx, name, d.Arch); err != nil {
			fault := faults.CodeFailed.Fault("cannot copy the image "+name+" for "+d.Arch, errors.New(textfile.Foreign(err.Error())), pullFix(err))
			if controller, _ := controllerImage(w.Spec); name == controller {
				fault.Fixes = fault.Fixes.And(netpolicy.GoOnWithout)
			}
			return fault
		}
	}
	return nil
}

func (w *writer) addFile(ctx context.Context, f prepare.File) error {
	if _, done := w.Files[f.Name]; done {
		return nil
	}
	sum, fetch, err := w.Releases.Fetch(ctx, f)
	if err != nil {
		return err
	}
	w.Files[f.Name] = v1.Hash{Algorithm: "sha256", Hex: sum}
	return w.addBlob(w.Files[f.Name], fetch)
}

func (w *writer) addImage(ctx context.Context, name, arch string) error {
	if _, done := w.Images[arch][name]; done {
		return nil
	}
	workflow.Report(ctx, "downloading "+name+" for "+arch)
	img, err := w.find(ctx, name, arch)
	if err != nil {
		return err
	}
	descriptor, err := partial.Descriptor(img)
	if err != nil {
		return err
	}
	manifest, err := img.Manifest()
	if err != nil {
		return err
	}
	stored := image{Manifest: v1.Descriptor{MediaType: descriptor.MediaType, Size: descriptor.Size, Digest: descriptor.Digest}}
	for _, part := range append([]v1.Descriptor{manifest.Config}, manifest.Layers...) {
		if err := w.addLayer(img, part); err != nil {
			return err
		}
		stored.Blobs = append(stored.Blobs, part.Digest)
	}
	stored.Blobs = append(stored.Blobs, descriptor.Digest)
	w.Images[arch][name] = stored
	return w.addBlob(descriptor.Digest, func(to io.Writer) error {
		raw, err := img.RawManifest()
		if err == nil {
			_, err = to.Write(raw)
		}
		return err
	})
}

// find asks for the image of a registry that the file lists as the hosts do: its mirrors in turn, and
// then itself. A mirror that only this command was given replaces all of them.
func (w *writer) find(ctx context.Context, name, arch string) (v1.Image, error) {
	origin, _, _ := strings.Cut(name, "/")
	mirrors := []string{w.RegistryMirror}
	if r := w.Spec.Registry(origin); r.Name != "" && w.RegistryMirror == w.Spec.Software.RegistryMirror {
		if len(r.Mirrors) > 0 {
			mirrors = r.Mirrors
		}
		mirrors = slices.Compact(slices.Concat(mirrors, []string{""}))
	}
	var failures []error
	for _, mirror := range mirrors {
		img, err := pull(ctx, w.client, name, arch, mirror)
		if err == nil {
			return img, nil
		}
		failures = append(failures, err)
	}
	return nil, errors.Join(failures...)
}

func (w *writer) addLayer(img v1.Image, part v1.Descriptor) error {
	if part.Size < 0 || part.Size > maxBlob || len(part.URLs) > 0 {
		return fmt.Errorf("layer %s is not in the registry, or is larger than %d GiB", part.Digest, maxBlob>>30)
	}
	layer, err := img.LayerByDigest(part.Digest)
	if err != nil {
		return err
	}
	return w.addBlob(part.Digest, func(to io.Writer) error { return copyFrom(to, layer.Compressed) })
}

// addBlob stores content once. Write verifies it.
func (w *writer) addBlob(sum v1.Hash, write func(io.Writer) error) error {
	if w.written[sum] {
		return nil
	}
	if w.written[sum] = true; len(w.written) >= maxEntries || sum.Algorithm != "sha256" {
		return fmt.Errorf("a bundle holds at most %d entries, each with a SHA-256", maxEntries)
	}
	entry, err := w.archive.CreateHeader(&zip.FileHeader{Name: blobDir + sum.Hex})
	if err != nil {
		return err
	}
	return write(entry)
}
