// Package wrongtype finds the value of a document that does not fit its type. The errors of
// encoding/json do not say where it is if the type decodes itself, as a duration does.
package wrongtype

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"strings"

	"sigs.k8s.io/yaml"
)

// Field returns the names that lead to the first value of a YAML document that does not fit T,
// without positions in lists.
func Field[T any](data []byte) (names []string) {
	text, err := yaml.YAMLToJSON(data)
	if err != nil {
		return nil
	}
	err = jsonv2.Unmarshal(text, new(T), json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false))
	wrong, is := errors.AsType[*jsonv2.SemanticError](err)
	if !is {
		return nil
	}
	for name := range wrong.JSONPointer.Tokens() {
		if isPosition := strings.Trim(name, "0123456789") == ""; !isPosition {
			names = append(names, name)
		}
	}
	return names
}

// Locate adds the field to the error of decoding data as a T, if that lacks it.
func Locate[T any](data []byte, err error) error {
	wrong, is := errors.AsType[*json.UnmarshalTypeError](err)
	if !is || wrong.Field != "" {
		return err
	}
	if names := Field[T](data); len(names) > 0 {
		return fmt.Errorf("field %q: %w", strings.Join(names, "."), err)
	}
	return err
}
