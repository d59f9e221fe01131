package repair

import (
	"cmp"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	kubeletconfig "k8s.io/kubelet/config/v1beta1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/phases"
)

var (
	commentLine = regexp.MustCompile(`(?m)^\s*#.*`)
	// syntaxError matches the part of a YAML parser's error that quotes nothing of the file.
	syntaxError = regexp.MustCompile(`line \d+: [^"]*`)
)

// document is a type whose files are judged.
type document interface {
	corev1.Pod | kubeletconfig.KubeletConfiguration
}

// parserSays completes a sentence with where and why a YAML file cannot be read as a T.
func parserSays[T document](data []byte, err error) string {
	if _, is := errors.AsType[*json.UnmarshalTypeError](err); !is {
		return strings.TrimSuffix(": "+phases.Foreign(syntaxError.FindString(err.Error())), ": ")
	}
	names := wrongField[T](data)
	field := phases.Foreign(cmp.Or(strings.Join(names, "."), "its content"))
	if len(names) > 0 {
		key := names[len(names)-1] + ":"
		for i, line := range strings.Split(string(data), "\n") {
			if strings.HasPrefix(strings.TrimLeft(line, " -"), key) && strings.Count(string(data), key) == 1 {
				return fmt.Sprintf(": line %d: %s has the wrong type", i+1, field)
			}
		}
	}
	return ": " + field + " has the wrong type"
}

// wrongField returns the names that lead to the first value that does not fit T, without positions
// in lists. The errors of encoding/json lack them for types that decode themselves, such as durations.
func wrongField[T document](data []byte) (names []string) {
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
