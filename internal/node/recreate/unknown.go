package recreate

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
)

// mapValue is the field of a map's entry that has the value.
const mapValue = 2

// unknownFields are the fields of a Protobuf message that its Go type lacks, at any depth. The generated decoders skip
// them silently. A key is a path of field numbers, and its value says whether the field has more than a zero value.
type unknownFields map[string]bool

// collect adds the unknown fields of a message at a path. A status does not count, because none is printed.
func (u unknownFields) collect(path string, message []byte, t reflect.Type) {
	fields := fieldsOf(t)
	for fields != nil && len(message) > 0 {
		number, wire, size := protowire.ConsumeField(message)
		if size < 0 {
			u[path] = true
			return
		}
		content := message[protowire.SizeTag(number):size]
		inner, isKnown := fields[number]
		below := path + "." + strconv.Itoa(int(number))
		switch {
		case !isKnown:
			u[below] = u[below] || !bytes.Equal(content, []byte{0})
		case wire == protowire.BytesType && inner != nil:
			content, _ = protowire.ConsumeBytes(content)
			u.collect(below, content, inner)
		}
		message = message[size:]
	}
}

// areKeptIn reports whether an API server has understood the fields, which shows in its own encoding of the object.
// Empty ones may be missing: earlier versions stored fields that have since been removed.
func (u unknownFields) areKeptIn(encoding []byte) bool {
	var kept unknownFields
	_, err := decode(encoding)
	if foreign, is := errors.AsType[*foreignError](err); is {
		kept = foreign.fields
	}
	for path, hasContent := range u {
		if hasContent && !kept[path] {
			return false
		}
	}
	return true
}

// messageFields are the types of a message's fields. The content of a field with a nil type is not examined.
type messageFields map[protowire.Number]reflect.Type

var knownFields sync.Map // reflect.Type to messageFields

// fieldsOf returns nil for a type that is not encoded field by field, such as a string, a time or a quantity.
func fieldsOf(t reflect.Type) messageFields {
	if cached, found := knownFields.Load(t); found {
		return cached.(messageFields)
	}
	var fields messageFields
	switch {
	case t.Kind() == reflect.Pointer, t.Kind() == reflect.Slice:
		fields = fieldsOf(t.Elem())
	case t.Kind() == reflect.Map:
		fields = messageFields{1: nil, mapValue: t.Elem()}
	case t.Kind() == reflect.Struct && !reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()):
		fields = taggedFields(t)
	}
	knownFields.Store(t, fields)
	return fields
}

// taggedFields reads tags such as `protobuf:"bytes,1,opt,name=metadata"`.
func taggedFields(t reflect.Type) messageFields {
	fields := messageFields{}
	_, isObject := t.FieldByName("TypeMeta")
	for f := range t.Fields() {
		_, rest, _ := strings.Cut(f.Tag.Get("protobuf"), ",")
		digits, _, _ := strings.Cut(rest, ",")
		number, err := strconv.ParseInt(digits, 10, 32)
		switch {
		case err != nil:
		case isObject && f.Name == "Status":
			fields[protowire.Number(number)] = nil
		default:
			fields[protowire.Number(number)] = f.Type
		}
	}
	return fields
}
