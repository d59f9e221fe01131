package page

import (
	_ "embed"
	"strings"
)

//go:embed moved.txt
var moved string

// Locate returns the current names of a page and its section, which may be "". It follows the
// former names that released messages cite, and returns other names as they are.
func Locate(name, section string) (string, string) {
	file := strings.TrimSuffix(strings.TrimPrefix(name, "docs/"), ".md") + ".md"
	if section == "" {
		return follow(file, name, "")
	}
	current, _ := follow(file, name, "")
	return follow(file+"#"+section, current, section)
}

// follow returns the page and section to which former has moved, or else name and section.
func follow(former, name, section string) (string, string) {
	for line := range strings.Lines(moved) {
		if from, to, _ := strings.Cut(strings.TrimSpace(line), " "); from == former {
			name, section, _ = strings.Cut(to, "#")
		}
	}
	return name, section
}

// FormerPages returns the names of the pages that were merged into others.
func FormerPages() (names []string) {
	for line := range strings.Lines(moved) {
		if from, _, _ := strings.Cut(line, " "); strings.HasSuffix(from, ".md") {
			names = append(names, from)
		}
	}
	return names
}
