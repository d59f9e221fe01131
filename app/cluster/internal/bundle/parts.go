package bundle

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"path"
	"slices"
	"sync"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/prepare"
	"github.com/hactl/hactl/phases/shared/report"
)

// parts returns the files of a mirror in hostDir that meets a demand.
func (b *Bundle) parts(s *spec.Spec, d Demand) (list []step.Part, _ error) {
	n, err := needsOf(s, d)
	if err != nil {
		return nil, err
	}
	if err := b.covers(n, d); err != nil {
		return nil, err
	}
	// The kubelets may have to catch up with the cluster before it moves on.
	now := s.Cluster
	now.SetVersion(d.From)
	for _, f := range (prepare.Task{Arch: d.Arch, Cluster: &now}).ForUpgrade().Files() {
		if _, has := b.Files[f.Name]; has && !d.New && !d.OnlyHelm && d.From != s.Cluster.Version {
			n.files = append(n.files, f)
		}
	}
	add := func(name string, write func(io.Writer) error) {
		sum := sync.OnceValues(func() (string, error) { return sumOf(write) })
		list = append(list, step.Part{Path: path.Join(hostDir, name), Write: write, SHA256: sum})
	}
	for _, f := range n.files {
		sum := b.Files[f.Name].Hex
		add(f.Name, func(w io.Writer) error { return copyFrom(w, b.blobs[sum].Open) })
		add(f.Sums, func(w io.Writer) error {
			_, err := io.WriteString(w, sum+"\n")
			return err
		})
	}
	if len(n.images) > 0 {
		add(prepare.ImagesFile, func(w io.Writer) error { return b.writeImages(w, d.Arch, n.images) })
	}
	return list, nil
}

func (b *Bundle) covers(n needs, d Demand) error {
	fix := "make a new one from this file: hactl cluster bundle FILE --arch " + d.Arch + " --from " + d.From
	if b.Images[d.Arch] == nil {
		return phases.CodePreflight.Fault("the bundle has nothing for "+d.Arch, nil, fix)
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
	return phases.CodePreflight.Fault("the bundle lacks software", errors.New(report.Names(missing, report.Most)), fix)
}

// writeImages writes an OCI image layout as a tar file, the same bytes each time.
func (b *Bundle) writeImages(w io.Writer, arch string, names []string) error {
	list, blobs := v1.IndexManifest{SchemaVersion: 2}, map[string]bool{}
	for _, name := range names {
		img := b.Images[arch][name]
		img.Manifest.Annotations = map[string]string{prepare.ImageNameKey: name}
		list.Manifests = append(list.Manifests, img.Manifest)
		for _, sum := range img.Blobs {
			blobs[sum.Hex] = true
		}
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
