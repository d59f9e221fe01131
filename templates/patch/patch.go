// Package patch applies the patches in a user's directory to what hactl writes:
// files target[suffix][+type].extension, as kubeadm v1.37 reads them (util/patches/patches.go).
package patch

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	jsonpatch "github.com/evanphx/json-patch/v5"
	yamlv3 "go.yaml.in/yaml/v3"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	kubelet "k8s.io/kubelet/config/v1beta1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/config/wrongtype"
)

// The targets that a file can name.
const (
	APIServer            = "kube-apiserver"
	ControllerManager    = "kube-controller-manager"
	Scheduler            = "kube-scheduler"
	Etcd                 = "etcd"
	KubeletConfiguration = "kubeletconfiguration"
	CoreDNS              = "corednsdeployment"
	KubeProxy            = "kubeproxydaemonset"
)

// shapes maps the targets to the types whose tags define how a strategic merge
// merges lists.
var shapes = map[string]any{
	APIServer: corev1.Pod{}, ControllerManager: corev1.Pod{}, Scheduler: corev1.Pod{}, Etcd: corev1.Pod{},
	KubeletConfiguration: kubelet.KubeletConfiguration{},
	CoreDNS:              appsv1.Deployment{}, KubeProxy: appsv1.DaemonSet{},
}

// Targets returns the targets that a file name can begin with, sorted.
func Targets() []string {
	return []string{CoreDNS, Etcd, APIServer, ControllerManager, Scheduler, KubeletConfiguration, KubeProxy}
}

// Set is the patches of one directory.
type Set struct {
	patches []file
	// Ignored lists the files that are not patches, each with the reason.
	Ignored []string
}

// Files returns the names of the files with patches of the target.
func (s *Set) Files(target string) []string {
	if s == nil {
		return nil
	}
	var names []string
	for _, f := range s.patches {
		if f.target == target {
			names = append(names, f.name)
		}
	}
	return names
}

type file struct {
	name, target, kind string
	docs               [][]byte // JSON
}

// Parse reads the files of a directory, by name, which may have a folder before it.
// A file that is empty or whose name does not begin with a target is listed in
// Ignored; an unknown type or an invalid patch is an error.
func Parse(files map[string][]byte) (*Set, error) {
	s := &Set{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		target, kind, ignored := parseName(name)
		if ignored != "" {
			s.Ignored = append(s.Ignored, name+": "+ignored)
			continue
		}
		if !slices.Contains([]string{"strategic", "merge", "json", "flags"}, kind) {
			return nil, fmt.Errorf("%s: %q is not a patch type; use strategic, merge or json", name, kind)
		}
		docs, err := documents(textfile.Decode(files[name]))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if len(docs) == 0 {
			s.Ignored = append(s.Ignored, name+": the file is empty")
			continue
		}
		s.patches = append(s.patches, file{name: name, target: target, kind: kind, docs: docs})
	}
	return s, nil
}

func parseName(name string) (target, kind, ignored string) {
	base := path.Base(name)
	if !strings.HasSuffix(base, ".json") && !strings.HasSuffix(base, ".yaml") {
		return "", "", "the extension is neither json nor yaml"
	}
	// No target is a prefix of another, but a suffix may contain one.
	for _, t := range Targets() {
		if !strings.HasPrefix(base, t) {
			continue
		}
		rest := base[len(t) : len(base)-len(".json")]
		suffix, typed, given := strings.Cut(rest, "+")
		if strings.Contains(suffix, ".") {
			break
		}
		if !given {
			typed = "strategic"
		}
		return t, typed, ""
	}
	return "", "", "the name does not begin with a target: " + strings.Join(Targets(), ", ")
}

// separator is a line between two documents, which may have a comment.
var separator = regexp.MustCompile(`(?m)^---[ \t]*(#.*)?\r?$`)

// documents splits a file into its patches, as JSON.
func documents(data []byte) ([][]byte, error) {
	var docs [][]byte
	for _, doc := range separator.Split(string(data), -1) {
		if strings.TrimSpace(doc) == "" {
			continue
		}
		out, err := yaml.YAMLToJSONStrict([]byte(doc))
		if err != nil {
			return nil, err
		}
		if err := single(doc); err != nil {
			return nil, err
		}
		if string(out) != "null" {
			docs = append(docs, out)
		}
	}
	return docs, nil
}

// single returns an error if the text goes on after its first document: only that
// one was read.
func single(doc string) error {
	d := yamlv3.NewDecoder(strings.NewReader(doc))
	var first, second yamlv3.Node
	if err := d.Decode(&first); err != nil { // only a comment
		return nil
	}
	if err := d.Decode(&second); !errors.Is(err, io.EOF) {
		return errors.New("there is text after the first document: separate documents with a line that contains only ---")
	}
	return nil
}

// Apply applies the patches of a target to a manifest in JSON, in the order
// of the file names, and returns JSON. Without patches, or with a nil Set, it
// returns the manifest.
func (s *Set) Apply(target string, manifest []byte) ([]byte, error) {
	if s == nil {
		return manifest, nil
	}
	for _, f := range s.patches {
		if f.target != target {
			continue
		}
		for _, doc := range f.docs {
			out, err := apply(f.kind, target, manifest, doc)
			if err != nil {
				return nil, fmt.Errorf("apply patch %s: %w", f.name, err)
			}
			manifest = out
		}
	}
	return manifest, nil
}

// copyLimit is how much the copies of one patch may add, in bytes.
const copyLimit = 1 << 20

func apply(kind, target string, manifest, doc []byte) ([]byte, error) {
	switch kind {
	case "json":
		p, err := jsonpatch.DecodePatch(doc)
		if err != nil {
			return nil, err
		}
		options := jsonpatch.NewApplyOptions()
		options.AccumulatedCopySizeLimit = copyLimit // otherwise a small patch can make gigabytes
		return p.ApplyWithOptions(manifest, options)
	case "merge":
		return jsonpatch.MergePatch(manifest, doc)
	case "flags":
		return setFlags(target, manifest, doc)
	}
	return strategicpatch.StrategicMergePatch(manifest, doc, shapes[target])
}

// ApplyTo applies the patches to a typed object in place. It returns an error if
// the result does not fit the type.
func ApplyTo[T any](s *Set, target string, object *T) error {
	if s == nil {
		return nil
	}
	before, err := json.Marshal(object)
	if err != nil {
		return err
	}
	after, err := s.Apply(target, before)
	if err != nil {
		return err
	}
	var patched T
	if err := yaml.UnmarshalStrict(after, &patched); err != nil {
		return fmt.Errorf("the result of the patches of %s is not valid: %w", target, wrongtype.Locate[T](after, err))
	}
	*object = patched
	return nil
}
