package repair

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	kubeletconfig "k8s.io/kubelet/config/v1beta1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/config/wrongtype"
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
		return strings.TrimSuffix(": "+textfile.Foreign(syntaxError.FindString(err.Error())), ": ")
	}
	names := wrongtype.Field[T](data)
	field := textfile.Foreign(cmp.Or(strings.Join(names, "."), "its content"))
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
