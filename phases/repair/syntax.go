package repair

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/hactl/hactl/phases"
)

var (
	commentLine = regexp.MustCompile(`(?m)^\s*#.*`)
	// syntaxError matches the part of a YAML parser's error that quotes nothing of the file.
	syntaxError = regexp.MustCompile(`line \d+: [^"]*`)
)

// parserSays completes a sentence with where and why a YAML file cannot be read.
func parserSays(data []byte, err error) string {
	wrongType, is := errors.AsType[*json.UnmarshalTypeError](err)
	if !is {
		return strings.TrimSuffix(": "+phases.Foreign(syntaxError.FindString(err.Error())), ": ")
	}
	field := wrongType.Field[strings.LastIndex(wrongType.Field, ".")+1:]
	for i, line := range strings.Split(string(data), "\n") {
		if strings.HasPrefix(strings.TrimLeft(line, " -"), field+":") && strings.Count(string(data), field+":") == 1 {
			return fmt.Sprintf(": line %d: %s has the wrong type", i+1, phases.Foreign(wrongType.Field))
		}
	}
	return ": " + phases.Foreign(cmp.Or(wrongType.Field, "its content")) + " has the wrong type"
}
