package patch

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	jsonpatch "github.com/evanphx/json-patch/v5"
)

// Edit is a field that was changed by hand.
type Edit struct {
	// Field is its path: "spec.containers[etcd].command[--data-dir]".
	Field string
	// Live is its value, and Next the one in the new manifest, in JSON; "" if it is not set.
	Live, Next string
	// Conflict says that the new manifest changes the field, too. Then Next wins.
	Conflict bool
}

// Merge carries manual changes over to a new manifest, in a three-way merge. Live is the manifest
// in use, next the new one, and bases are those from which live may have been made: the closest
// counts, and among equals the first. All are in JSON. Without edits, the result is next.
//
// The version of a component is no manual change, because an upgrade has to set it.
func Merge(bases [][]byte, live, next []byte) (merged []byte, edits []Edit, err error) {
	var result any
	for i, base := range bases {
		var trees [3]any
		for j, data := range [][]byte{base, live, next} {
			d := json.NewDecoder(bytes.NewReader(data))
			d.UseNumber()
			if err := d.Decode(&trees[j]); err != nil {
				return nil, nil, fmt.Errorf("decode a manifest: %w", err)
			}
		}
		var m merger
		if tree := m.value("", trees[0], trees[1], trees[2]); i == 0 || len(m.edits) < len(edits) {
			result, edits = tree, m.edits
		}
	}
	if len(edits) == 0 {
		return next, nil, nil
	}
	merged, err = json.Marshal(result)
	return merged, edits, err
}

// Then returns a copy of s that finally turns the target's manifest from into to, both in JSON.
// Name is for messages.
func (s *Set) Then(name, target string, from, to []byte) (*Set, error) {
	doc, err := jsonpatch.CreateMergePatch(from, to)
	if err != nil {
		return nil, fmt.Errorf("compare the manifests of %s: %w", target, err)
	}
	out := &Set{}
	if s != nil {
		out.patches = slices.Clone(s.patches)
	}
	out.patches = append(out.patches, file{name: name, target: target, kind: "merge", docs: [][]byte{doc}})
	return out, nil
}

// merger works on decoded JSON, in which nil is a field that is not set.
type merger struct{ edits []Edit }

// component matches the path of a component's own container.
var component = regexp.MustCompile(`\.containers\[(etcd|coredns|kube-(apiserver|controller-manager|scheduler|proxy))\]$`)

func (m *merger) value(field string, base, live, next any) any {
	switch {
	case reflect.DeepEqual(live, base), reflect.DeepEqual(live, next), strings.HasSuffix(field, "[--emulated-version]"):
		return next
	case base == nil && automatic(field, live):
		if next == nil {
			return live
		}
		return next
	case live == nil:
		return m.edit(field, live, next, component.MatchString(field) || !reflect.DeepEqual(base, next))
	case strings.HasSuffix(field, ".image") && component.MatchString(strings.TrimSuffix(field, ".image")):
		return m.image(field, fmt.Sprint(base), fmt.Sprint(live), fmt.Sprint(next))
	}
	// An element that was added, or that the new manifest drops, counts as a whole.
	if whole := next == nil && strings.HasSuffix(field, "]"); !whole {
		if merged, ok := m.children(field, base, live, next); ok {
			return merged
		}
	}
	return m.edit(field, live, next, !reflect.DeepEqual(base, next))
}

func (m *merger) edit(field string, live, next any, conflict bool) any {
	m.edits = append(m.edits, Edit{strings.TrimPrefix(field, "."), jsonText(live), jsonText(next), conflict})
	if conflict {
		return next
	}
	return live
}

// children merges the fields of objects or the elements of lists. It returns false for values
// that only count as a whole.
func (m *merger) children(field string, base, live, next any) (any, bool) {
	b, baseOK := split(field, base)
	l, liveOK := split(field, live)
	n, nextOK := split(field, next)
	if !baseOK || !liveOK || !nextOK || len(b.keys)+len(l.keys) == 0 {
		return nil, false
	}
	_, isList := live.([]any)
	object, list, seen := map[string]any{}, []any{}, map[string]bool{}
	for _, key := range slices.Concat(l.keys, n.keys) {
		if seen[key] {
			continue
		}
		seen[key] = true
		below := field + "." + key
		if isList {
			below = field + "[" + key + "]"
		}
		value := m.value(below, b.values[key], l.values[key], n.values[key])
		words, isFlag := value.([]any)
		switch {
		case value == nil:
		case !isList:
			object[key] = value
		case isFlag:
			list = append(list, words...)
		default:
			list = append(list, value)
		}
	}
	if isList {
		return list, true
	}
	return object, true
}

// image keeps a repository that was changed by hand, and takes the new tag.
func (m *merger) image(field, base, live, next string) string {
	baseName, _ := splitImage(base)
	liveName, liveTag := splitImage(live)
	nextName, tag := splitImage(next)
	if strings.HasPrefix(liveTag, tag+"@") { // the digest holds while the tag stays
		tag = liveTag
		m.edit(field+".digest", live, next, false)
	}
	return fmt.Sprint(m.value(field+".repository", baseName, liveName, nextName)) + tag
}

// splitImage cuts an image before its tag or digest.
func splitImage(image string) (name, version string) {
	last := strings.LastIndex(image, "/") + 1
	if i := strings.IndexAny(image[last:], ":@"); i >= 0 {
		return image[:last+i], image[last+i:]
	}
	return image, ""
}

func jsonText(value any) string {
	if value == nil {
		return ""
	}
	data, _ := json.Marshal(value) // it was decoded from JSON
	return string(data)
}
