package bundle

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
)

// canonical returns the names under which containerd looks for the images, sorted and each once.
func canonical(images []string) (list []string, _ error) {
	for _, image := range images {
		ref, err := name.ParseReference(image)
		if err != nil || strings.HasPrefix(image, "-") {
			return nil, faults.CodeUsage.Fault(fmt.Sprintf("%.200q is not the name of an image", image), nil,
				"correct it in software.images or in the manifest")
		}
		full := ref.Name()
		if rest, onHub := strings.CutPrefix(full, name.DefaultRegistry+"/"); onHub {
			full = "docker.io/" + rest
		}
		list = append(list, full)
	}
	slices.Sort(list)
	return slices.Compact(list), nil
}

// manifestImages returns the images of all containers, in objects of any kind.
func manifestImages(manifests []spec.File) (images []string, _ error) {
	for _, m := range manifests {
		// The decoder finds --- only after a line feed.
		text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(m.Content))
		for documents := utilyaml.NewYAMLOrJSONDecoder(strings.NewReader(text), 4096); ; {
			var object map[string]any
			err := documents.Decode(&object)
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				return nil, faults.CodeUsage.Fault("cannot find the images in "+m.From, err, "correct the manifest")
			}
			images = append(images, containerImages("", object)...)
		}
	}
	return images, nil
}

func containerImages(field string, value any) (images []string) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			images = append(images, containerImages(field, item)...)
		}
	case map[string]any:
		if image, _ := v["image"].(string); image != "" && (field == "containers" || field == "initContainers") {
			return []string{image}
		}
		for key, item := range v {
			images = append(images, containerImages(key, item)...)
		}
	}
	return images
}
