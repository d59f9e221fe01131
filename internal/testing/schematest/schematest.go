// Package schematest derives the JSON schemas in docs/schemas from Go types, and
// validates documents against them. Only tests import it.
package schematest

import (
	"encoding/json"
	"os"
	"regexp"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"
)

// Schema is a JSON schema.
type Schema = jsonschema.Schema

// Constant returns the schema of exactly one value.
func Constant[T string | int](value T) *Schema {
	return &Schema{Const: jsonschema.Ptr[any](value)}
}

// Nullable changes a schema so that it also accepts null, and returns it.
func Nullable(s *Schema) *Schema {
	if s.Type != "" {
		s.Type, s.Types = "", []string{s.Type, "null"}
	}
	return s
}

var (
	innermost = regexp.MustCompile(`\{\n[^{}]*\}|\[\n[^][{}]*\]`)
	lineBreak = regexp.MustCompile(`\n *`)
)

// Encode returns the file of a schema, with one line for each simple field.
func Encode(t testing.TB, title string, s *Schema) []byte {
	t.Helper()
	root := *s
	root.Schema, root.Title = "https://json-schema.org/draft/2020-12/schema", title
	data, err := json.MarshalIndent(&root, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	return append(innermost.ReplaceAllFunc(data, func(part []byte) []byte {
		return lineBreak.ReplaceAll(part, []byte(" "))
	}), '\n')
}

// Read returns the schema in a file.
func Read(t testing.TB, file string) *Schema {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	s := &Schema{}
	if err := json.Unmarshal(data, s); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return s
}

// Validator returns a function that reports why a JSON document does not match s.
func Validator(t testing.TB, s *Schema) func(document []byte) error {
	t.Helper()
	resolved, err := s.Resolve(nil)
	if err != nil {
		t.Fatal(err)
	}
	return func(document []byte) error {
		var value any
		if err := json.Unmarshal(document, &value); err != nil {
			return err
		}
		return resolved.Validate(value)
	}
}
