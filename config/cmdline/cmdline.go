// Package cmdline reads command lines: the words in a unit file, and the flags among words.
// It knows no program, and no default of a flag.
package cmdline

import (
	"regexp"
	"slices"
	"strings"
)

// unitWord matches a word of a command line as internal/machine/units quotes it.
var unitWord = regexp.MustCompile(`"(?:\\.|[^"\\])*"|[\w/:.,=@+~-]+`)

var literal = strings.NewReplacer(`\\`, `\`, `\"`, `"`, "%%", "%", "$$", "$")

// OfUnit returns the words of ExecStart in a unit file that hactl has rendered, nil if there is none.
func OfUnit(file []byte) []string {
	_, text, ok := strings.Cut(strings.ReplaceAll(string(file), " \\\n", " "), "\nExecStart=")
	if !ok {
		return nil
	}
	text, _, _ = strings.Cut(text, "\n")
	words := unitWord.FindAllString(text, -1)
	for i, w := range words {
		if strings.HasPrefix(w, `"`) {
			words[i] = literal.Replace(w[1 : len(w)-1])
		}
	}
	return words
}

// Last returns the last value of a flag, and whether it is set. It knows both "--name=value" and
// "--name value".
func Last(words []string, name string) (string, bool) {
	for i, word := range slices.Backward(words) {
		if value, ok := strings.CutPrefix(word, "--"+name+"="); ok {
			return value, true
		}
		valueFollows := i+1 < len(words) && !strings.HasPrefix(words[i+1], "-")
		if word == "--"+name && valueFollows {
			return words[i+1], true
		}
	}
	return "", false
}
