// Package form fills texts with values. Unlike text/template, it refuses unused values
// and control characters, with which a value from outside could add lines to a
// configuration file.
package form

import (
	"embed"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Values are the values for a text, by name.
type Values map[string]string

// place matches the place of a value. The first alternative is a name on a line of
// its own.
var place = regexp.MustCompile(`(?m)^([ \t]*)\{\{(\w+)\}\}\n|\{\{(\w+)\}\}`)

// fill replaces each {{Name}} with its value. The value of a name on a line of its
// own can have any number of lines: each gets the indentation of the name, and an
// empty value removes the line. Names in values are not replaced. fill returns an
// error for a name without a value, for a value without a name in the text, and for
// a value with a control character: inside a line, a line break is one too.
func fill(text string, values Values) (string, error) {
	unused := maps.Clone(values)
	var wrong []error
	value := func(name, allowed string) string {
		v, known := values[name]
		if !known {
			wrong = append(wrong, fmt.Errorf("{{%s}} has no value", name))
		}
		if strings.ContainsFunc(v, func(r rune) bool { return unicode.IsControl(r) && !strings.ContainsRune(allowed, r) }) {
			wrong = append(wrong, fmt.Errorf("the value %q of {{%s}} contains a control character", v, name))
		}
		delete(unused, name)
		return v
	}
	var out strings.Builder
	rest := 0
	for _, m := range place.FindAllStringSubmatchIndex(text, -1) {
		out.WriteString(text[rest:m[0]])
		rest = m[1]
		if m[6] >= 0 {
			out.WriteString(value(text[m[6]:m[7]], "\t"))
			continue
		}
		if v := value(text[m[4]:m[5]], "\t\n"); v != "" {
			indent(&out, text[m[2]:m[3]], v)
		}
	}
	out.WriteString(text[rest:])
	for _, name := range slices.Sorted(maps.Keys(unused)) {
		wrong = append(wrong, fmt.Errorf("the text does not contain {{%s}}", name))
	}
	return out.String(), errors.Join(wrong...)
}

// indent writes the lines of a value, indented. Empty lines stay empty.
func indent(out *strings.Builder, by, lines string) {
	for line := range strings.Lines(lines) {
		if line != "\n" {
			out.WriteString(by)
		}
		out.WriteString(line)
	}
	if !strings.HasSuffix(lines, "\n") {
		out.WriteByte('\n')
	}
}

// File fills the text of an embedded file.
func File(files embed.FS, name string, values Values) (string, error) {
	text, err := files.ReadFile(name)
	if err != nil {
		return "", err
	}
	filled, err := fill(string(text), values)
	if err != nil {
		return "", fmt.Errorf("template %s: %w", name, err)
	}
	return filled, nil
}
