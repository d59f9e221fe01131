package bundle

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/hactl/hactl/app/cluster/spec"
)

const oneWorker = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.1
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
`

var (
	baseLayer   = strings.Repeat("base", 1<<18)
	appLayer    = strings.Repeat("app", 1<<18)
	imageConfig = "{}"
)

func hashOf(content string) v1.Hash {
	return v1.Hash{Algorithm: "sha256", Hex: fmt.Sprintf("%x", sha256.Sum256([]byte(content)))}
}

// upgradeBundle returns a bundle that can create a worker at v1.36.5, and upgrade it. All its images are alike.
func upgradeBundle(t *testing.T) (*Bundle, *spec.Spec) {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := spec.Load("cluster.yaml", ".", []byte(oneWorker))
	must(err)
	var data bytes.Buffer
	archive := zip.NewWriter(&data)
	for _, content := range []string{baseLayer, appLayer, imageConfig, "a program"} {
		w, err := archive.CreateHeader(&zip.FileHeader{Name: blobDir + hashOf(content).Hex})
		must(err)
		_, err = w.Write([]byte(content))
		must(err)
	}
	must(archive.Close())
	stored, err := zip.NewReader(bytes.NewReader(data.Bytes()), int64(data.Len()))
	must(err)

	b := &Bundle{blobs: map[string]*zip.File{}}
	b.Files, b.Images = map[string]v1.Hash{}, map[string]map[string]image{"amd64": {}}
	for _, f := range stored.File {
		b.blobs[path.Base(f.Name)] = f
	}
	n, err := needsOf(s, Demand{Role: spec.Worker, Arch: "amd64", From: "v1.36.5", New: true})
	must(err)
	for _, f := range n.files {
		b.Files[f.Name] = hashOf("a program")
	}
	for _, name := range n.images {
		b.Images["amd64"][name] = image{Blobs: []v1.Hash{hashOf(imageConfig), hashOf(baseLayer), hashOf(appLayer)}}
	}
	return b, s
}

func TestHostGetsTheKubeletsThatItMayNeed(t *testing.T) {
	b, s := upgradeBundle(t)
	for _, c := range []struct {
		reason string
		demand Demand
		want   []string
	}{
		{"it may have to catch up before the upgrade", Demand{From: "v1.36.5"}, []string{"v1.36.5", "v1.37.1"}},
		{"without an upgrade, there is only one version", Demand{From: "v1.37.1"}, []string{"v1.37.1"}},
		{"a new image needs no program", Demand{From: "v1.37.1", OnlyImages: true}, nil},
	} {
		c.demand.Role, c.demand.Arch = spec.Worker, "amd64"
		parts, err := b.parts(s, c.demand)
		if err != nil {
			t.Fatalf("%s: %v", c.reason, err)
		}
		var got []string
		for _, p := range parts {
			if release, isKubelet := strings.CutSuffix(p.Path, "/bin/linux/amd64/kubelet"); isKubelet {
				got = append(got, path.Base(release))
			}
		}
		if diff := cmp.Diff(c.want, slices.Sorted(slices.Values(got))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.reason, diff)
		}
	}
}

func TestImagesLackTheLayersThatAHostHas(t *testing.T) {
	b, s := upgradeBundle(t)
	parts, err := b.parts(s, Demand{Role: spec.Worker, Arch: "amd64", From: "v1.37.1", OnlyImages: true})
	if err != nil {
		t.Fatal(err)
	}
	var content bytes.Buffer
	if err := parts[len(parts)-1].Without([]string{hashOf(baseLayer).String(), hashOf(imageConfig).String()}).Write(&content); err != nil {
		t.Fatal(err)
	}
	got := map[string]bool{}
	for archive := tar.NewReader(&content); ; {
		entry, err := archive.Next()
		if err != nil {
			break
		}
		got[entry.Name] = true
	}
	want := map[string]bool{"index.json": true, "oci-layout": true, blobDir + hashOf(imageConfig).Hex: true, blobDir + hashOf(appLayer).Hex: true}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("want all but the base layer (-want +got):\n%s", diff)
	}
}
