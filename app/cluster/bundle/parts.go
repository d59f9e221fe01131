package bundle

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// parts returns the files of a mirror in hostDir that meets a demand.
func (b *Bundle) parts(s *spec.Spec, d Demand) (list []step.Part, _ error) {
	n, err := b.needs(s, d)
	if err != nil {
		return nil, err
	}
	if err := b.covers(n, d); err != nil {
		return nil, err
	}
	if d.OnlyImages {
		n.files = nil
	}
	// The kubelets may have to catch up with the cluster before it moves on.
	now := s.Cluster
	now.SetVersion(d.From)
	isUpgraded := d.Role.IsNode() && !d.New && !d.OnlyHelm && !d.OnlyImages
	mayCatchUp := isUpgraded && d.From != s.Cluster.Version
	for _, f := range (prepare.Task{Arch: d.Arch, Cluster: &now}).ForUpgrade().Files() {
		if _, has := b.Files[f.Name]; has && mayCatchUp {
			n.files = append(n.files, f)
		}
	}
	for _, f := range n.files {
		sum := b.Files[f.Name].Hex
		file := newPart(f.Name, func(w io.Writer) error { return copyFrom(w, b.blobs[sum].Open) })
		file.Compresses = !strings.HasSuffix(f.Name, "gz")
		list = append(list, file, newPart(f.Sums, func(w io.Writer) error {
			_, err := io.WriteString(w, sum+"\n")
			return err
		}))
	}
	if len(n.images) > 0 {
		list = append(list, b.imagesPart(d.Arch, n.images))
	}
	return list, nil
}

func newPart(name string, write func(io.Writer) error) step.Part {
	measure := sync.OnceValues(func() (step.Content, error) {
		var size byteCount
		sum, err := sumOf(func(w io.Writer) error { return write(io.MultiWriter(w, &size)) })
		return step.Content{SHA256: sum, Size: int64(size)}, err
	})
	return step.Part{Path: path.Join(hostDir, name), Write: write, Measure: measure}
}

type byteCount int64

func (c *byteCount) Write(p []byte) (int, error) {
	*c += byteCount(len(p))
	return len(p), nil
}

// imagesPart returns the archive of images. containerd imports one that lacks the layers which it has.
func (b *Bundle) imagesPart(arch string, names []string) step.Part {
	const smallestLayer = 64 << 10 // manifests and configurations are always sent
	var mu sync.Mutex
	variants := map[string]step.Part{} // hosts of one role mostly have the same layers
	without := func(digests []string) step.Part {
		var omitted []string
		for _, name := range names {
			for _, sum := range b.Images[arch][name].Blobs {
				if b.blobs[sum.Hex].FileInfo().Size() >= smallestLayer && slices.Contains(digests, sum.String()) {
					omitted = append(omitted, sum.Hex)
				}
			}
		}
		mu.Lock()
		defer mu.Unlock()
		key := strings.Join(omitted, " ")
		if variants[key].Write == nil {
			variants[key] = newPart(prepare.ImagesFile, func(w io.Writer) error { return b.writeImages(w, arch, names, omitted) })
		}
		return variants[key]
	}
	whole := without(nil)
	whole.Without = without
	return whole
}

func (b *Bundle) covers(n needs, d Demand) error {
	fix := "make a new one from this file: hactl cluster bundle FILE --arch " + d.Arch + " --from " + d.From
	if b.Images[d.Arch] == nil {
		return faults.CodePreflight.Fault("the bundle has nothing for "+d.Arch, nil, fix)
	}
	var missing []string
	for _, f := range n.files {
		if _, has := b.Files[f.Name]; !has {
			missing = append(missing, f.Name)
		}
	}
	for _, name := range n.images {
		if _, has := b.Images[d.Arch][name]; !has {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return faults.CodePreflight.Fault("the bundle lacks software", errors.New(report.Names(missing, report.Most)), fix)
}

// writeImages writes an OCI image layout as a tar file, the same bytes each time.
func (b *Bundle) writeImages(w io.Writer, arch string, names, omitted []string) error {
	list, blobs := v1.IndexManifest{SchemaVersion: 2}, map[string]bool{}
	for _, name := range names {
		img := b.Images[arch][name]
		img.Manifest.Annotations = map[string]string{prepare.ImageNameKey: name}
		list.Manifests = append(list.Manifests, img.Manifest)
		for _, sum := range img.Blobs {
			blobs[sum.Hex] = true
		}
	}
	for _, sum := range omitted {
		delete(blobs, sum)
	}
	encoded, err := json.Marshal(list)
	if err != nil {
		return err
	}
	archive := tar.NewWriter(w)
	for _, f := range [][2]string{{"index.json", string(encoded)}, {"oci-layout", `{"imageLayoutVersion":"1.0.0"}`}} {
		if err := archive.WriteHeader(&tar.Header{Name: f[0], Size: int64(len(f[1])), Mode: 0o644}); err != nil {
			return err
		}
		if _, err := io.WriteString(archive, f[1]); err != nil {
			return err
		}
	}
	for _, sum := range slices.Sorted(maps.Keys(blobs)) {
		f := b.blobs[sum]
		if err := archive.WriteHeader(&tar.Header{Name: f.Name, Size: f.FileInfo().Size(), Mode: 0o644}); err != nil {
			return err
		}
		if err := copyFrom(archive, f.Open); err != nil {
			return err
		}
	}
	return archive.Close()
}
