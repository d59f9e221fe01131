package wire

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	kubelet "k8s.io/kubelet/config/v1beta1"
)

// Field is one JSON field of a struct. Embedded structs are flattened.
type Field struct {
	Name      string
	GoName    string
	Index     []int
	Type      reflect.Type
	Versions  []string // that have it; nil for all
	OmitEmpty bool
	Secret    bool
	// Long is set for a list of strings whose entries may also be maps. It is the Go name of the list
	// of structs that gets them; a string stands for the first field of such a struct.
	Long string
	// AsText is what a string stands for in this field, "" if it takes none.
	AsText TextForm
}

// TextForm is the value of a field's tag text.
type TextForm string

// The forms.
const (
	OneEntry TextForm = "entry" // a list with that entry
	YAMLText TextForm = "yaml"  // the map that it spells
)

// In reports whether a version of the file format has the field.
func (f Field) In(version string) bool {
	return f.Versions == nil || slices.Contains(f.Versions, version)
}

// secretFields are the fields of Kubernetes' types that may hold a secret.
var secretFields = map[reflect.Type]map[string]bool{
	reflect.TypeFor[corev1.EnvVar]():                {"value": true},
	reflect.TypeFor[kubelet.KubeletConfiguration](): {"staticPodURLHeader": true},
}

// FieldsOf returns the fields of a struct type by their JSON names, in the
// order of the type.
func FieldsOf(t reflect.Type) []Field {
	var list []Field
	for i := range t.NumField() {
		sf := t.Field(i)
		name, options, _ := strings.Cut(sf.Tag.Get("json"), ",")
		if sf.Anonymous && name == "" {
			embedded, _ := nested(sf.Type)
			for _, f := range FieldsOf(embedded) {
				f.Index = append([]int{i}, f.Index...)
				list = append(list, f)
			}
			continue
		}
		if name == "" || name == "-" || !sf.IsExported() {
			continue
		}
		f := Field{
			Name: name, GoName: sf.Name, Index: []int{i}, Type: sf.Type,
			OmitEmpty: options == "omitempty", Secret: sf.Tag.Get("secret") != "" || secretFields[t][name],
		}
		f.Long, f.AsText = sf.Tag.Get("long"), TextForm(sf.Tag.Get("text"))
		if in := sf.Tag.Get("in"); in != "" {
			f.Versions = strings.Fields(in)
		}
		list = append(list, f)
	}
	return list
}

// Find returns the field with the JSON name.
func Find(list []Field, name string) (Field, bool) {
	i := slices.IndexFunc(list, func(f Field) bool { return f.Name == name })
	if i < 0 {
		return Field{}, false
	}
	return list[i], true
}

// maxPath limits the depth of PathsTo.
const maxPath = 5

// PathsTo returns the paths of the fields called name in the structs below
// t, outermost first. It does not search lists.
func PathsTo(t reflect.Type, name, version string) []string {
	type place struct {
		t      reflect.Type
		prefix string
		depth  int
	}
	var found []string
	for queue := []place{{t: t}}; len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		for _, f := range FieldsOf(p.t) {
			if !f.In(version) {
				continue
			}
			if f.Name == name {
				found = append(found, p.prefix+f.Name)
			}
			if inner, ok := nested(f.Type); ok && p.depth < maxPath {
				queue = append(queue, place{inner, p.prefix + f.Name + ".", p.depth + 1})
			}
		}
	}
	return found
}

// nested is the struct type of a field that is a struct or points to one.
func nested(t reflect.Type) (reflect.Type, bool) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t, t.Kind() == reflect.Struct && !DecodesItself(t)
}

// HasSecret reports whether a value of the type contains a secret.
func HasSecret(t reflect.Type) bool {
	switch {
	case t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice:
		return HasSecret(t.Elem())
	case t.Kind() != reflect.Struct || DecodesItself(t):
		return false
	}
	return slices.ContainsFunc(FieldsOf(t), func(f Field) bool { return f.Secret || HasSecret(f.Type) })
}

var jsonUnmarshaler = reflect.TypeFor[json.Unmarshaler]()

// DecodesItself reports whether a type has its own JSON form, such as a duration.
func DecodesItself(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(jsonUnmarshaler)
}
