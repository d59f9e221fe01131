package nodefiles

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"sigs.k8s.io/yaml"
)

// Flatten makes path and value out of configuration documents in YAML
// ("clusterConfiguration.networking.podSubnet"), as Record.Config holds them.
// The first element of a path is the document's kind. A list of plain values
// is one value; elements with a name are distinguished by it
// ("apiServer.extraArgs[v].value"). Paths that without names, and what lies
// below them, are left out: secrets, and what may change from run to run. The
// values of environment variables and HTTP headers, which may be secret, are
// fingerprints.
func Flatten(documents []byte, without ...string) (map[string]string, error) {
	f := flattener{out: map[string]string{}, without: without}
	for _, doc := range bytes.Split(documents, []byte("\n---\n")) {
		var fields map[string]any
		if err := yaml.Unmarshal(doc, &fields, func(d *json.Decoder) *json.Decoder { d.UseNumber(); return d }); err != nil {
			return nil, fmt.Errorf("flatten the configuration: %w", err)
		}
		name, _ := fields["kind"].(string)
		if name == "" {
			continue
		}
		kind := []rune(name)
		kind[0] = unicode.ToLower(kind[0])
		f.value(string(kind), fields)
	}
	return f.out, nil
}

type flattener struct {
	out     map[string]string
	without []string
}

func (f *flattener) value(path string, value any) {
	if slices.ContainsFunc(f.without, func(w string) bool {
		return path == w || strings.HasPrefix(path, w+".") || strings.HasPrefix(path, w+"[")
	}) {
		return
	}
	switch v := value.(type) {
	case map[string]any:
		for name, field := range v {
			if name != "apiVersion" && name != "kind" {
				f.value(path+"."+name, field)
			}
		}
	case []any:
		f.elements(path, v)
	case nil:
	default:
		f.set(path, fmt.Sprint(v))
	}
}

func (f *flattener) elements(path string, list []any) {
	var words []string
	seen := map[string]int{}
	for i, element := range list {
		switch v := element.(type) {
		case map[string]any, []any:
			f.value(path+"["+index(v, i, seen)+"]", v)
		case nil:
			words = append(words, "null")
		default:
			words = append(words, fmt.Sprint(v))
		}
	}
	f.set(path, strings.Join(words, ","))
}

// index distinguishes an element from the others: by its name and how often the
// name came before, or by its place.
func index(element any, place int, seen map[string]int) string {
	fields, _ := element.(map[string]any)
	name, _ := fields["name"].(string)
	if name == "" {
		return fmt.Sprint(place)
	}
	seen[name]++
	if n := seen[name]; n > 1 {
		return fmt.Sprintf("%s#%d", name, n)
	}
	return name
}

// hidden are values that may be secret.
var hidden = regexp.MustCompile(`\.extraEnvs\[[^\]]*\]\.value$|\.staticPodURLHeader\.`)

// set leaves out what is not set.
func (f *flattener) set(path, value string) {
	if value == "" || value == "null" {
		return
	}
	if hidden.MatchString(path) {
		value = fingerprint(value)
	}
	f.out[path] = value
}

// fingerprint distinguishes contents without showing them.
func fingerprint(content string) string {
	sum := sha256.Sum256([]byte(content))
	return "sha256:" + hex.EncodeToString(sum[:8])
}
