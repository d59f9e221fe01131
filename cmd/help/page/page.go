// Package page finds the pages of the embedded manual, and their sections.
package page

import (
	"io/fs"
	"regexp"
	"strings"

	"github.com/hactl/hactl/docs"
)

// Page is a file of the manual.
type Page struct{ Name, Text string }

// Group is a part of the table of contents.
type Group struct {
	Title string
	Pages []Page
}

// listed matches a page in the table of contents.
var listed = regexp.MustCompile(`(?m)^- \[.*?\]\((.*?)\)`)

// Contents returns the pages in the order of docs/README.md, and then the examples.
func Contents() (groups []Group) {
	index, _ := Find("README.md")
	for _, s := range index.Sections()[1:] { // the first is the whole page
		g := Group{Title: s.Title}
		for _, link := range listed.FindAllStringSubmatch(s.Text, -1) {
			p, _ := Find(link[1])
			g.Pages = append(g.Pages, p)
		}
		groups = append(groups, g)
	}
	examples := Group{Title: "Examples"}
	for _, pattern := range []string{"examples/*", "*.yaml"} {
		names, _ := fs.Glob(docs.Files, pattern) // the patterns are valid
		for _, name := range names {
			p, _ := Find(name)
			examples.Pages = append(examples.Pages, p)
		}
	}
	return append(groups, examples)
}

// testNames matches the opening of a fenced block, with the lab tests that run it.
var testNames = regexp.MustCompile("(?m)^( *```\\w+) Test.*$")

// Find returns a page by its name, with or without docs/ and .md.
func Find(name string) (Page, bool) {
	name = strings.TrimPrefix(name, "docs/")
	for _, file := range []string{name, name + ".md"} {
		text, err := docs.Files.ReadFile(file)
		if err == nil {
			return Page{file, testNames.ReplaceAllString(string(text), "$1")}, true
		}
	}
	return Page{}, false
}

// Title returns the page's first heading, "" for an example.
func (p Page) Title() string {
	sections := p.Sections()
	if len(sections) == 0 {
		return ""
	}
	return sections[0].Title
}

// Part returns the text of the section with this anchor, or of the whole page for "".
func (p Page) Part(anchor string) (string, bool) {
	if anchor == "" {
		return p.Text, true
	}
	for _, s := range p.Sections() {
		if s.Anchor == anchor {
			return s.Text, true
		}
	}
	return "", false
}

// Section is a heading with all that follows until the next one of its level.
type Section struct {
	// Anchor is its name in links.
	Anchor, Title, Text string

	level int
}

var (
	heading     = regexp.MustCompile(`^(#+) (.*)`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

// Sections returns those of a page, in order.
func (p Page) Sections() (list []Section) {
	if !strings.HasSuffix(p.Name, ".md") {
		return nil
	}
	var open []int // the sections that the current line belongs to
	rest, fenced := p.Text, false
	for line := range strings.Lines(p.Text) {
		fenced = fenced != strings.HasPrefix(line, "```")
		match := heading.FindStringSubmatch(line)
		if match != nil && !fenced {
			level, title := len(match[1]), match[2]
			for len(open) > 0 && list[open[len(open)-1]].level >= level {
				ended := &list[open[len(open)-1]]
				ended.Text, open = strings.TrimSuffix(ended.Text, rest), open[:len(open)-1]
			}
			anchor := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
			open, list = append(open, len(list)), append(list, Section{anchor, title, rest, level})
		}
		rest = rest[len(line):]
	}
	return list
}
