package schematest

import (
	"cmp"
	"encoding"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/faults"
)

// Output returns the schema of what encoding/json writes for a T. It allows further
// fields, which later releases may add. It panics for a type whose encoding it does
// not know.
//
// jsonschema.For is not used because it ignores MarshalText and requires the fields
// of embedded pointers.
func Output[T any]() *Schema { return output(reflect.TypeFor[T]()) }

// Result is Output for the type that the first result of a function points to.
func Result[F any](F) *Schema { return output(reflect.TypeFor[F]().Out(0).Elem()) }

func output(t reflect.Type) *Schema {
	switch {
	case t.Kind() == reflect.Pointer:
		return Nullable(output(t.Elem()))
	case t == reflect.TypeFor[time.Time]():
		return &Schema{Type: "string", Format: "date-time"}
	case t == reflect.TypeFor[metav1.Time]():
		return Nullable(Output[time.Time]())
	case t == reflect.TypeFor[time.Duration]():
		return &Schema{Type: "integer", Description: "nanoseconds"}
	case t == reflect.TypeFor[metav1.Duration]():
		return &Schema{Type: "string"}
	case t == reflect.TypeFor[faults.Fixes]():
		return Output[[]string]()
	case t.Kind() == reflect.Struct && slices.ContainsFunc(reflect.VisibleFields(t), isFixes):
		return withActions(t)
	case reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()):
		panic(t.String() + " has its own JSON encoding: add it to package schematest")
	case reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return &Schema{Type: "string"}
	case t == reflect.TypeFor[[]byte]():
		return Nullable(&Schema{Type: "string", ContentEncoding: "base64"})
	case t.Kind() == reflect.Slice:
		return Nullable(&Schema{Type: "array", Items: output(t.Elem())})
	case t.Kind() == reflect.Map:
		return Nullable(&Schema{Type: "object", AdditionalProperties: output(t.Elem())})
	case t.Kind() == reflect.Struct:
		return object(t)
	}
	return Scalar(t)
}

// Scalar returns the schema of a string, boolean, number or interface type. It panics
// for other types.
func Scalar(t reflect.Type) *Schema {
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.String:
		return &Schema{Type: "string"}
	case t.Kind() == reflect.Bool:
		return &Schema{Type: "boolean"}
	case zero.CanInt(), zero.CanUint():
		return &Schema{Type: "integer"}
	case zero.CanFloat():
		return &Schema{Type: "number"}
	case t.Kind() == reflect.Interface:
		return &Schema{}
	}
	panic(t.String() + " has no schema")
}

func object(t reflect.Type) *Schema {
	s := &Schema{Type: "object", Properties: map[string]*Schema{}}
	byName := map[string][]field{}
	for _, f := range fields(t) {
		byName[f.name] = append(byName[f.name], f)
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		same := byName[name]
		slices.SortFunc(same, func(a, b field) int { return a.depth - b.depth })
		if len(same) > 1 && same[0].depth == same[1].depth {
			panic(t.String() + " has two fields called " + name)
		}
		s.Properties[name] = same[0].schema
		if !same[0].optional {
			s.Required = append(s.Required, name)
		}
	}
	return s
}

// isFixes reports whether a field is a list of fixes that encodes only their texts.
func isFixes(f reflect.StructField) bool {
	isList := f.Type.Name() != "" && f.Type.ConvertibleTo(reflect.TypeFor[faults.Fixes]())
	return isList && f.IsExported() && f.Tag.Get("json") != "-"
}

// withActions is object for a struct with a list of fixes. It panics unless the struct has a JSON method of its own:
// without one it loses its actions, and with that of a struct which it embeds, its other fields.
func withActions(t reflect.Type) *Schema {
	s := object(t)
	s.Properties["actions"] = newField("actions", reflect.TypeFor[[]faults.Action](), []string{"omitempty"}).schema
	var written map[string]json.RawMessage
	if zero, ok := reflect.TypeAssert[json.Marshaler](reflect.Zero(t)); ok {
		data, _ := zero.MarshalJSON()
		_ = json.Unmarshal(data, &written)
	}
	if !slices.Equal(slices.Sorted(maps.Keys(written)), s.Required) {
		panic(t.String() + " has fixes: encode it with faults.EncodeFixes")
	}
	return s
}

// field is a JSON field of a struct. It hides those of the same name that are deeper.
type field struct {
	name     string
	depth    int // of embedding
	optional bool
	schema   *Schema
}

func fields(t reflect.Type) []field {
	var list []field
	for f := range t.Fields() {
		tag := strings.Split(f.Tag.Get("json"), ",")
		target := f.Type
		if target.Kind() == reflect.Pointer {
			target = target.Elem()
		}
		switch {
		case f.Anonymous && tag[0] == "" && target.Kind() == reflect.Struct:
			for _, inner := range fields(target) {
				inner.depth++
				inner.optional = inner.optional || target != f.Type
				list = append(list, inner)
			}
		case f.IsExported() && tag[0] != "-":
			list = append(list, newField(cmp.Or(tag[0], f.Name), f.Type, tag[1:]))
		}
	}
	return list
}

func newField(name string, t reflect.Type, options []string) field {
	f := field{name: name, schema: output(t)}
	if slices.Contains(options, "string") {
		f.schema = &Schema{Type: "string"}
	}
	f.optional = slices.Contains(options, "omitzero") ||
		slices.Contains(options, "omitempty") && t.Kind() != reflect.Struct
	if f.optional && f.schema.Types != nil { // omitted instead of null
		f.schema.Type, f.schema.Types = f.schema.Types[0], nil
	}
	return f
}
