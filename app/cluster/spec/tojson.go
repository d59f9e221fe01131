package spec

import (
	"encoding/json/jsontext"

	"sigs.k8s.io/yaml"
)

// toJSON converts one document of YAML or JSON. Records and hashes have the form that the YAML library gives it,
// so only JSON that this library refuses, such as a surrogate pair, is taken as it is.
func toJSON(text []byte) ([]byte, error) {
	data, err := yaml.YAMLToJSON(text)
	if err != nil && jsontext.Value(text).IsValid() {
		return text, nil
	}
	return data, err
}
