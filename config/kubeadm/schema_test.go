package kubeadm

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/testing/schematest"
)

type jsonSchema = schematest.Schema

// documentSchema returns the schema of a document of any kind and version.
func documentSchema() *jsonSchema {
	root := &jsonSchema{Defs: map[string]*jsonSchema{"EnvVar": structSchema(reflect.TypeFor[corev1.EnvVar](), "v1")}}
	for _, k := range kinds {
		for _, version := range k.versions {
			s := structSchema(k.typ, version)
			s.Properties["apiVersion"] = schematest.Constant(k.group + "/" + version)
			s.Properties["kind"] = schematest.Constant(k.name)
			s.Required = []string{"apiVersion", "kind"}
			name := k.name + "." + version
			root.Defs[name] = s
			root.AnyOf = append(root.AnyOf, &jsonSchema{Ref: "#/$defs/" + name})
		}
	}
	return root
}

func structSchema(t reflect.Type, version string) *jsonSchema {
	nothing := &jsonSchema{Not: &jsonSchema{}}
	s := &jsonSchema{Type: "object", Properties: map[string]*jsonSchema{}, AdditionalProperties: nothing}
	for _, f := range wire.FieldsOf(t) {
		if f.In(version) {
			s.Properties[f.Name] = valueSchema(f.Type, version)
		}
		if f.AsText != "" {
			s.Properties[f.Name] = &jsonSchema{AnyOf: []*jsonSchema{s.Properties[f.Name], {Type: "string"}}}
		}
		if long, has := t.FieldByName(f.Long); has {
			list := s.Properties[f.Name]
			list.Items = &jsonSchema{AnyOf: []*jsonSchema{list.Items, structSchema(long.Type.Elem(), version)}}
		}
	}
	return s
}

// valueSchema describes what strict.value accepts, which always includes null.
func valueSchema(t reflect.Type, version string) (s *jsonSchema) {
	switch {
	case t.Kind() == reflect.Pointer:
		s = valueSchema(t.Elem(), version)
	case t == reflect.TypeFor[wire.ArgList]() && (&strict{version: version}).argsAreMap():
		s = valueSchema(reflect.TypeFor[map[string]string](), version)
	case t == reflect.TypeFor[corev1.EnvVar]():
		s = &jsonSchema{Ref: "#/$defs/EnvVar"}
	case t == reflect.TypeFor[metav1.Duration]():
		s = &jsonSchema{Type: "string", Description: "a duration such as 4m0s"}
	case t == reflect.TypeFor[metav1.Time]():
		s = &jsonSchema{Type: "string", Format: "date-time"}
	case wire.DecodesItself(t): // such as quantities
		s = &jsonSchema{Types: []string{"string", "number", "null"}}
	case isTaint(t) && version == "v1alpha1":
		return &jsonSchema{AnyOf: []*jsonSchema{schematest.Nullable(structSchema(t, version)), {Type: "string"}}}
	case t.Kind() == reflect.Struct:
		s = structSchema(t, version)
	case t.Kind() == reflect.Slice:
		s = &jsonSchema{Type: "array", Items: valueSchema(t.Elem(), version)}
	case t.Kind() == reflect.Map:
		s = &jsonSchema{Type: "object", AdditionalProperties: valueSchema(t.Elem(), version)}
	default:
		s = schematest.Scalar(t)
	}
	return schematest.Nullable(s)
}

func TestSchemaOfDocuments(t *testing.T) {
	data := schematest.Encode(t, "A document of a configuration file for hactl", documentSchema())
	goldentest.Check(t, "../../../docs/schemas/config.json", data)
}

func TestSchemaAcceptsValidFiles(t *testing.T) {
	validate := schematest.Validator(t, documentSchema())
	files, err := filepath.Glob("testdata/interop/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no files: %v", err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range regexp.MustCompile(`(?m)^---.*$`).Split(string(data), -1) {
			document, err := yaml.YAMLToJSON([]byte(text))
			if err == nil && string(document) != "null" {
				err = validate(document)
			}
			if err != nil {
				t.Errorf("%s: %.300v\n%s", file, err, text)
			}
		}
	}
}

func TestSchemaFindsMistakes(t *testing.T) {
	const (
		own     = `{"apiVersion":"hactl.io/v1alpha1","kind":"HighAvailability",`
		cluster = `{"kind":"ClusterConfiguration","apiServer":{"extraArgs":{"v":"2"}},`
	)
	validate := schematest.Validator(t, documentSchema())
	for document, valid := range map[string]bool{
		own + `"loadBalancer":{"routerID":52}}`:            true,
		own + `"loadBalancer":{"routerID":"52"}}`:          false,
		own + `"loadBalancer":{"routerId":52}}`:            false,
		cluster + `"apiVersion":"kubeadm.k8s.io/v1beta3"}`: true,
		cluster + `"apiVersion":"kubeadm.k8s.io/v1beta4"}`: false,
		`{"kind":"HighAvailability"}`:                      false,
	} {
		if err := validate([]byte(document)); (err == nil) != valid {
			t.Errorf("%s: %v, want valid: %v", document, err, valid)
		}
	}
}
