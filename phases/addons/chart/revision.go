package chart

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"
)

// maxRevision is the size of the largest revision after unpacking, in bytes.
const maxRevision = 64 << 20

// Revision is what helm has stored of one installation or upgrade.
type Revision struct {
	// Chart is the name of the chart, and Version its version.
	Chart, Version string
	// Values are those that were given, as a JSON object. They may have secrets, as may Manifest.
	Values   []byte
	Manifest []byte
	// ServerSide says how helm has applied it. Helm 3 knows only the other way.
	ServerSide bool
}

// SecretName returns the name of the Secret in which helm stores a revision.
func SecretName(release string, revision int) string {
	return fmt.Sprintf("sh.helm.release.v1.%s.v%d", release, revision)
}

// DecodeRevision reads the key "release" of such a Secret (helm v4.2.0, pkg/storage/driver/util.go).
// Its error quotes none of the content.
func DecodeRevision(stored []byte) (Revision, error) {
	var r struct {
		Chart struct {
			Metadata struct{ Name, Version string }
		}
		Config   json.RawMessage
		Manifest string
		Method   string `json:"apply_method"`
	}
	plain, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(stored)))
	if err != nil || json.NewDecoder(io.LimitReader(plain, maxRevision)).Decode(&r) != nil {
		return Revision{}, fmt.Errorf("it is not a release of helm 3 or 4 of up to %d MiB", maxRevision>>20)
	}
	return Revision{
		Chart: r.Chart.Metadata.Name, Version: r.Chart.Metadata.Version, Values: r.Config, Manifest: []byte(r.Manifest),
		ServerSide: r.Method == "ssa",
	}, nil
}

// HasDaemonSet reports whether a manifest has one.
func HasDaemonSet(manifest []byte) bool {
	for documents := utilyaml.NewYAMLOrJSONDecoder(bytes.NewReader(manifest), 4096); ; {
		var object metav1.TypeMeta
		if documents.Decode(&object) != nil {
			return false
		}
		if object.APIVersion == "apps/v1" && object.Kind == "DaemonSet" {
			return true
		}
	}
}

// CompareValues returns the keys, such as "image.tag", that the wanted values lack, and those to
// which they give another value. Both arguments are JSON objects; a list counts as one value.
func CompareValues(have, want []byte) (dropped, changed []string) {
	wanted := map[string]string{}
	flatten(want, "", wanted)
	had := map[string]string{}
	flatten(have, "", had)
	for _, key := range slices.Sorted(maps.Keys(had)) {
		value, kept := wanted[key]
		if !kept {
			dropped = append(dropped, key)
		} else if value != had[key] {
			changed = append(changed, key)
		}
	}
	return dropped, changed
}

// KeysWithHost returns the keys of the values that contain an address or a name as a whole word.
func KeysWithHost(values []byte, host string) (keys []string) {
	leaves, word := map[string]string{}, regexp.MustCompile(`(^|[^\w.-])`+regexp.QuoteMeta(host)+`([^\w.-]|$)`)
	flatten(values, "", leaves)
	for _, key := range slices.Sorted(maps.Keys(leaves)) {
		if host != "" && word.MatchString(leaves[key]) {
			keys = append(keys, key)
		}
	}
	return keys
}

// flatten adds the values below an object to leaves, each in a canonical form.
func flatten(data []byte, prefix string, leaves map[string]string) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(data, &fields) != nil {
		return
	}
	for name, value := range fields {
		if bytes.HasPrefix(value, []byte("{")) {
			flatten(value, prefix+name+".", leaves)
			continue
		}
		canonical, _ := yaml.JSONToYAML(value) // it is JSON
		leaves[prefix+name] = string(canonical)
	}
}
