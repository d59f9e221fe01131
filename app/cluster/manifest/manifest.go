// Package manifest reads the objects of manifests, and compares them with what a cluster has. It
// does no I/O, and its errors and results quote no values.
package manifest

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
)

// Annotation has the hash of an object as hactl has last applied it. It tells an edit of the file
// from a change that someone has made in the cluster. A Deployment has it as a label too, because
// kubectl rollout undo brings back its earlier annotations.
const Annotation = "hactl.io/applied"

// Object is one object of a manifest.
type Object struct {
	APIVersion, Kind, Name string
	// Namespace is set even if the kind has none, which only the cluster knows.
	Namespace string
	// Hash is that of the content. It is "" for an object that only has to exist.
	Hash string
	// RollsOut says that kubectl rollout status can wait for it.
	RollsOut bool

	content fields
	// namespaced says that its kind is known to have namespaces.
	namespaced bool
}

// fields is a JSON object whose values stay as they are.
type fields map[string]json.RawMessage

// header is what Parse reads of an object.
type header struct {
	APIVersion, Kind string
	Metadata         struct {
		Name, Namespace string
		Annotations     map[string]string
	}
}

var yamlLine = regexp.MustCompile(`line \d+`)

// Parse returns the objects of YAML or JSON documents. Those without a namespace get the given one.
func Parse(text []byte, namespace string) (list []Object, _ error) {
	// The decoder finds --- only after a line feed.
	documents := utilyaml.NewYAMLOrJSONDecoder(strings.NewReader(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text))), 4096)
	for number := 1; ; number++ {
		var document json.RawMessage
		err := documents.Decode(&document)
		if errors.Is(err, io.EOF) {
			return list, nil
		}
		if err != nil {
			return nil, errors.New(strings.TrimSuffix(fmt.Sprintf("document %d is not YAML in %s", number, yamlLine.FindString(err.Error())), " in "))
		}
		objects, err := parseDocument(document, namespace)
		if err != nil {
			return nil, fmt.Errorf("document %d %w", number, err)
		}
		list = append(list, objects...)
	}
}

func parseDocument(document json.RawMessage, namespace string) (list []Object, _ error) {
	if len(document) == 0 || string(document) == "null" { // only comments
		return nil, nil
	}
	var head header
	var content fields
	if json.Unmarshal(document, &head) != nil || json.Unmarshal(document, &content) != nil {
		return nil, errors.New("is not an object whose name, namespace and annotations are strings")
	}
	var items []json.RawMessage
	switch {
	case strings.HasSuffix(head.Kind, "List") && json.Unmarshal(content["items"], &items) == nil:
		for _, item := range items {
			objects, err := parseDocument(item, namespace)
			if err != nil {
				return nil, err
			}
			list = append(list, objects...)
		}
		return list, nil
	case strings.HasPrefix(head.APIVersion, "kustomize.config.k8s.io/"):
		return nil, errors.New("is for kustomize; list the output of kubectl kustomize instead")
	case head.APIVersion == "" || head.Kind == "" || head.Metadata.Name == "":
		return nil, errors.New("lacks apiVersion, kind or metadata.name")
	}
	o := Object{APIVersion: head.APIVersion, Kind: head.Kind, Name: head.Metadata.Name, Namespace: cmp.Or(head.Metadata.Namespace, namespace)}
	if o.IsSecret() && (!hasOnlyStrings(content["data"]) || !hasOnlyStrings(content["stringData"])) { // the API server would quote it
		return nil, errors.New("is a Secret with a value that is not a string; put that in quotes")
	}
	o.namespaced = isNamespaced(head)
	o.content = content.with(quoted(o.Namespace), "metadata", "namespace")
	// The hash leaves out the given namespace, so that an object without one is the same in each entry.
	o.Hash, o.RollsOut = fmt.Sprintf("%.16x", sha256.Sum256(content.encode())), rollsOut(head, content)
	return []Object{o}, nil
}

// hasOnlyStrings accepts a missing field.
func hasOnlyStrings(field json.RawMessage) bool {
	return field == nil || json.Unmarshal(field, new(map[string]string)) == nil
}

func rollsOut(head header, content fields) bool {
	var spec struct {
		Paused         bool
		UpdateStrategy struct{ Type string }
	}
	isWorkload := head.APIVersion == "apps/v1" && slices.Contains([]string{"Deployment", "StatefulSet", "DaemonSet"}, head.Kind)
	_ = json.Unmarshal(content["spec"], &spec) // the API server reports a wrong one
	return isWorkload && !spec.Paused && spec.UpdateStrategy.Type != "OnDelete"
}

func quoted(text string) json.RawMessage {
	data, _ := json.Marshal(text) // any string has an encoding
	return data
}

func (f fields) encode() []byte {
	data, _ := json.Marshal(f) // its values are JSON
	return data
}

// with returns a copy that has a value at a path of objects.
func (f fields) with(value json.RawMessage, path ...string) fields {
	if len(path) > 1 {
		var inner fields
		_ = json.Unmarshal(f[path[0]], &inner) // header has shown that it is an object, or missing
		value = inner.with(value, path[1:]...).encode()
	}
	changed := fields{}
	maps.Copy(changed, f)
	changed[path[0]] = value
	return changed
}

// Distinct keeps only the last of several objects with one name, as applying them in turn would.
func Distinct(objects []Object) (list []Object) {
	type identity struct{ group, kind, namespace, name string }
	place := map[identity]int{}
	for _, o := range objects {
		id := identity{group(o.APIVersion), o.Kind, o.Namespace, o.Name}
		if i, seen := place[id]; seen {
			list[i] = o
			continue
		}
		place[id], list = len(list), append(list, o)
	}
	return list
}

// Namespace returns a namespace that only has to exist.
func Namespace(name string) Object {
	content := fields{"apiVersion": quoted("v1"), "kind": quoted("Namespace")}
	return Object{APIVersion: "v1", Kind: "Namespace", Name: name, content: content.with(quoted(name), "metadata", "name")}
}

// IsNamespace reports whether the object is one.
func (o Object) IsNamespace() bool { return o.APIVersion == "v1" && o.Kind == "Namespace" }

// IsDefinition reports whether the object defines a kind.
func (o Object) IsDefinition() bool { return o.Kind == "CustomResourceDefinition" }

// IsFoundation reports whether other objects may need this one to exist.
func (o Object) IsFoundation() bool { return o.IsNamespace() || o.IsDefinition() }

// Encode returns objects as kubectl reads them, each with its Annotation. kubectl drops the
// namespace of a kind that has none.
func Encode(objects []Object) (text []byte) {
	for _, o := range objects {
		if o.Hash != "" {
			o.content = o.content.with(quoted(o.Hash), "metadata", "annotations", Annotation)
		}
		if o.APIVersion == "apps/v1" && o.Kind == "Deployment" {
			o.content = o.content.with(quoted(o.Hash), "metadata", "labels", Annotation)
		}
		text = append(append(text, o.content.encode()...), '\n')
	}
	return text
}
