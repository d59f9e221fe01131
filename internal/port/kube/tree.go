package kube

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"

	"google.golang.org/protobuf/encoding/protowire"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// tree is an object as decoded JSON; numbers are json.Number.
type tree = map[string]any

// encode returns the whole object with apiVersion and kind, without nulls.
func encode(k kind, obj Object) (tree, error) {
	data, err := json.Marshal(obj)
	if err != nil {
		return nil, fmt.Errorf("encode %s %s: %w", k.Kind, obj.GetName(), err)
	}
	t, err := parse(data)
	if err != nil {
		return nil, fmt.Errorf("encode %s %s: %w", k.Kind, obj.GetName(), err)
	}
	t["apiVersion"], t["kind"] = k.GroupVersion().String(), k.Kind
	return t, nil
}

func parse(data []byte) (tree, error) {
	var t tree
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	if err := d.Decode(&t); err != nil {
		return nil, err
	}
	stripNulls(t)
	return t, nil
}

// desired returns what Put sends: only fields that users can set.
func desired(k kind, obj Object) (tree, error) {
	if s, ok := obj.(*corev1.Secret); ok && len(s.StringData) > 0 {
		obj = foldStringData(s)
	}
	t, err := encode(k, obj)
	if err != nil {
		return nil, err
	}
	delete(t, "status")
	meta := child(t, "metadata")
	for _, key := range []string{
		"creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds",
		"generation", "managedFields", "resourceVersion", "selfLink", "uid",
	} {
		delete(meta, key)
	}
	dropZeroTargetPorts(t)
	return t, nil
}

// dropZeroTargetPorts removes unset target ports of a Service: this is the only
// field of the table's kinds that JSON does not omit if it is zero, and that a
// server replaces by a default.
func dropZeroTargetPorts(t tree) {
	ports, _ := child(t, "spec")["ports"].([]any)
	for _, p := range ports {
		if port, ok := p.(tree); ok && port["targetPort"] == json.Number("0") {
			delete(port, "targetPort")
		}
	}
}

// foldStringData merges stringData into data, as the API server does.
func foldStringData(s *corev1.Secret) *corev1.Secret {
	s = s.DeepCopy()
	if s.Data == nil {
		s.Data = map[string][]byte{}
	}
	for key, value := range s.StringData {
		s.Data[key] = []byte(value)
	}
	s.StringData = nil
	return s
}

// decode replaces what obj points to by the JSON or the Protocol Buffer in data.
func decode(data []byte, obj runtime.Object) error {
	fresh := reflect.New(reflect.TypeOf(obj).Elem())
	read := func(data []byte) error { return json.Unmarshal(data, fresh.Interface()) }
	if message, ok := bytes.CutPrefix(data, protobufPrefix); ok {
		read, data = func(data []byte) error { return decodeProtobuf(data, fresh.Interface()) }, message
	}
	if err := read(data); err != nil {
		return fmt.Errorf("decode %T: %w", obj, err)
	}
	reflect.ValueOf(obj).Elem().Set(fresh.Elem())
	return nil
}

// protobufPrefix begins the encoding of an object as a Protocol Buffer (apimachinery v0.37,
// pkg/runtime/serializer/protobuf). A runtime.Unknown with the object follows.
var protobufPrefix = []byte("k8s\x00")

func decodeProtobuf(data []byte, obj any) error {
	message, ok := obj.(interface{ Unmarshal([]byte) error })
	if !ok {
		return errors.New("its type has no Protocol Buffer")
	}
	if status, ok := obj.(*metav1.Status); ok {
		status.Kind = "Status" // the envelope says so of an error
	}
	for len(data) > 0 { // runtime.Unknown copies the object, which may be a long list
		field, kind, n := protowire.ConsumeTag(data)
		if n < 0 {
			return protowire.ParseError(n)
		}
		data = data[n:]
		if field == rawField && kind == protowire.BytesType {
			raw, n := protowire.ConsumeBytes(data)
			if n < 0 {
				return protowire.ParseError(n)
			}
			return message.Unmarshal(raw)
		}
		if n = protowire.ConsumeFieldValue(field, kind, data); n < 0 {
			return protowire.ParseError(n)
		}
		data = data[n:]
	}
	return nil // an object without any field
}

// rawField is the object in a runtime.Unknown.
const rawField = 2

// fill replaces what obj points to by t.
func fill(t tree, obj runtime.Object) error {
	data, err := json.Marshal(t)
	if err != nil {
		return err
	}
	return decode(data, obj)
}

// object returns t as a new object of the kind; nil for nil.
func object(k kind, t tree) (Object, error) {
	if t == nil {
		return nil, nil
	}
	obj := k.object.DeepCopyObject().(Object)
	return obj, fill(t, obj)
}

func stripNulls(v any) {
	switch v := v.(type) {
	case tree:
		maps.DeleteFunc(v, func(_ string, v any) bool { return v == nil })
		for _, sub := range v {
			stripNulls(sub)
		}
	case []any:
		for _, sub := range v {
			stripNulls(sub)
		}
	}
}

// clone copies maps and lists at every level.
func clone(v any) any { return runtime.DeepCopyJSONValue(v) }

// child returns the map at key, or a nil map.
func child(t tree, key string) tree {
	c, _ := t[key].(tree)
	return c
}

// text returns the string at key of t's metadata.
func text(t tree, key string) string {
	s, _ := child(t, "metadata")[key].(string)
	return s
}

// setMeta sets a key of t's metadata.
func setMeta(t tree, key string, value any) {
	if child(t, "metadata") == nil {
		t["metadata"] = tree{}
	}
	child(t, "metadata")[key] = value
}
