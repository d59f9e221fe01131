package bundle

import (
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/spec"
)

func TestImagesOfManifests(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("a", 64)
	manifest := `# a comment
---
kind: List
items:
- spec: {template: {spec: {initContainers: [{image: busybox}], containers: [{image: "quay.io/a/b:v1` + digest + `"}]}}}
---
kind: CustomResourceDefinition
properties: {containers: {image: {type: string}}, logo: {image: not a container}}
---
spec: {containers: [{image: "docker.io/library/busybox:latest"}, {image: "registry:5000/app:2"}]}
`
	want := []string{"docker.io/library/busybox:latest", "quay.io/a/b" + digest, "registry:5000/app:2"}
	for _, end := range []string{"\n", "\r\n", "\r"} {
		got, err := manifestImages([]spec.File{{Content: []byte(strings.ReplaceAll(manifest, "\n", end))}})
		if err == nil {
			got, err = canonical(got)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("with %q: got %q, %v", end, got, err)
		}
	}
	for _, bad := range []string{"", "--help", "${IMAGE}", "a b"} {
		if got, err := canonical([]string{bad}); err == nil {
			t.Errorf("%q is accepted as %q", bad, got)
		}
	}
}
