// Package mistaketest makes the mistakes that people make in configuration files, for tests only. It
// knows no format, and nothing of what hactl looks for.
package mistaketest

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
)

// Mistake is a file with one changed line.
type Mistake struct {
	Kind string
	// Line counts from 1, and Was is its former content.
	Line      int
	Was, Text string
}

func (m Mistake) String() string {
	return fmt.Sprintf("%s, line %d: %.45s", m.Kind, m.Line, strings.TrimSpace(m.Was))
}

// kinds replace the first match in a line.
var kinds = []struct {
	name        string
	match       *regexp.Regexp
	replacement string
}{
	{"tab", regexp.MustCompile(`^ *(.*)`), "\t$1"},
	{"indentation", regexp.MustCompile(`^(.*)`), " $1"},
	{"misspelled key", regexp.MustCompile(`^(\W*\w)(\w)(\w)`), "$1$3$2"},
	{"misspelled flag", regexp.MustCompile(`^(.*--[\w-]+)\w=`), "$1="},
	{"wrong value", regexp.MustCompile(`^(.*\w(?: = |=|: | )).*?(["']?)\n`), "${1}maybe$2\n"},
	{"wrong path", regexp.MustCompile(`^(.*?/\w+/\w+)`), "${1}s"},
	{"deleted", regexp.MustCompile(`^.*\n`), ""},
	{"doubled", regexp.MustCompile(`^.*\n`), "$0$0"},
}

// Make changes one line of a text, which must have one that is not a comment.
func Make(random *rand.Rand, text string) Mistake {
	lines := strings.SplitAfter(text, "\n")
	for {
		at, kind := random.IntN(len(lines)), kinds[random.IntN(len(kinds))]
		was, content := lines[at], strings.TrimSpace(lines[at])
		changed := kind.match.ReplaceAllString(was, kind.replacement)
		if content != "" && content[0] != '#' && changed != was {
			lines[at] = changed
			return Mistake{kind.name, at + 1, was, strings.Join(lines, "")}
		}
	}
}
