package cmd

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"
)

var (
	mdFence       = regexp.MustCompile("(?ms)^```.*?^```")
	mdIndented    = regexp.MustCompile(`(?m)^    .*\n`)
	mdLink        = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	mdHeading     = regexp.MustCompile(`(?m)^#+ +(.*)$`)
	mdPunctuation = regexp.MustCompile(`[^\pL\pN _-]`)
	mdPrompt      = regexp.MustCompile(`(?m)^ *[a-z0-9,-]+# (.*\\\n)*.*\n`)
	// mdFigure matches a count such as "5 of 6", or a number with its unit, if any.
	mdFigure = regexp.MustCompile(`\b\d+(?:[.,]\d+)*` +
		`( of \d+(?:,\d+)*| ?%| (?:ms|s|seconds|min|minutes|[kKMG]i?B|times)\b)?`)
)

// manualPages returns the Markdown files of the repository by path.
func manualPages(t *testing.T) map[string]string {
	t.Helper()
	pages := map[string]string{}
	for _, pattern := range []string{"*.md", "docs/*.md", "e2e/*.md", "*/DESIGN.md", "*/*/DESIGN.md", "*/*/*/DESIGN.md"} {
		names, err := fs.Glob(os.DirFS(".."), pattern)
		if len(names) == 0 {
			t.Fatalf("no file matches %s (%v)", pattern, err)
		}
		for _, name := range names {
			data, err := os.ReadFile("../" + name)
			if err != nil {
				t.Fatal(err)
			}
			pages[name] = string(data)
		}
	}
	if pages["README.md"] == "" {
		t.Fatal("README.md is missing")
	}
	return pages
}

// pageLink is a link within the repository.
type pageLink struct{ file, anchor string }

// pageLinks returns the links in text, which is part of the named page.
func pageLinks(page, text string) []pageLink {
	var links []pageLink
	for _, m := range mdLink.FindAllStringSubmatch(mdFence.ReplaceAllString(text, ""), -1) {
		switch file, anchor, _ := strings.Cut(m[1], "#"); {
		case file == "":
			links = append(links, pageLink{page, anchor})
		case !strings.Contains(file, "://"):
			links = append(links, pageLink{path.Join(path.Dir(page), file), anchor})
		}
	}
	return links
}

// pageAnchors returns the anchors that GitHub gives to the headings.
func pageAnchors(text string) []string {
	var anchors []string
	for _, m := range mdHeading.FindAllStringSubmatch(mdFence.ReplaceAllString(text, ""), -1) {
		words := mdPunctuation.ReplaceAllString(strings.ToLower(m[1]), "")
		anchors = append(anchors, strings.ReplaceAll(words, " ", "-"))
	}
	return anchors
}

func TestManualLinks(t *testing.T) {
	pages := manualPages(t)
	for name, text := range pages {
		anchors := map[string][]string{}
		for _, link := range pageLinks(name, text) {
			if anchors[link.file] == nil {
				anchors[link.file] = pageAnchors(pages[link.file])
			}
			if _, err := os.Stat("../" + link.file); err != nil {
				t.Errorf("%s: broken link: %v", name, err)
			} else if link.anchor != "" && !slices.Contains(anchors[link.file], link.anchor) {
				t.Errorf("%s: %s has no heading #%s", name, link.file, link.anchor)
			}
		}
	}
}

// Every page is at most two links from the README.
func TestManualIndex(t *testing.T) {
	const contents = "docs/README.md"
	pages := manualPages(t)
	if !slices.Contains(pageLinks("README.md", pages["README.md"]), pageLink{file: contents}) {
		t.Errorf("README.md does not link to %s", contents)
	}
	links := pageLinks(contents, pages[contents])
	for name := range pages {
		if path.Dir(name) == "docs" && name != contents && !slices.Contains(links, pageLink{file: name}) {
			t.Errorf("%s does not link to %s", contents, name)
		}
	}
}

// A link, hactl help and the lab would all miss the second of two equal headings.
func TestManualHeadingsAreUnique(t *testing.T) {
	for name, text := range manualPages(t) {
		anchors := pageAnchors(text)
		for i, anchor := range anchors {
			if path.Dir(name) == "docs" && slices.Contains(anchors[:i], anchor) {
				t.Errorf("%s has two headings #%s", name, anchor)
			}
		}
	}
}

// unsourcedFigures returns the figures of the README that are on no page that their
// line links to. Below the heading "Figures" every number counts, elsewhere only
// counts and numbers with a unit.
func unsourcedFigures(pages map[string]string) []string {
	var missing []string
	section := ""
	for line := range strings.Lines(pages["README.md"]) {
		if m := mdHeading.FindStringSubmatch(line); m != nil {
			section = m[1]
		}
		var sourced []string
		for _, link := range pageLinks("README.md", line) {
			sourced = append(sourced, mdFigure.FindAllString(pages[link.file], -1)...)
		}
		for _, m := range mdFigure.FindAllStringSubmatch(line, -1) {
			if (section == "Figures" || m[1] != "") && !slices.Contains(sourced, m[0]) {
				missing = append(missing, m[0])
			}
		}
	}
	return missing
}

func TestManualFigures(t *testing.T) {
	for _, figure := range unsourcedFigures(manualPages(t)) {
		t.Errorf("README.md: %q is on no page that its line links to", figure)
	}
}

func TestManualFigureCheck(t *testing.T) {
	for name, c := range map[string]struct {
		readme string
		want   []string
	}{
		"Sourced":       {"1.48 s and 506 of 510 ([a](a.md))", nil},
		"NoLink":        {"1.48 s", []string{"1.48 s"}},
		"PartOfANumber": {"48 s ([a](a.md))", []string{"48 s"}},
		"OtherUnit":     {"1.48 MB ([a](a.md))", []string{"1.48 MB"}},
		"OtherCount":    {"510 of 510 ([a](a.md))", []string{"510 of 510"}},
		"BareNumber":    {"Go 1.26\n## Figures\n44 kinds ([a](a.md))", []string{"44"}},
	} {
		got := unsourcedFigures(map[string]string{"README.md": c.readme, "a.md": "1.48 s, 506 of 510"})
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: -want +got\n%s", name, diff)
		}
	}
}

// The lab runs only fenced blocks, and needs root. This parses indented ones too.
func TestManualCommands(t *testing.T) {
	for name, text := range manualPages(t) {
		if name == "docs/commands.md" {
			continue // generated from the help
		}
		script := mdIndented.FindAllString(mdFence.ReplaceAllString(text, ""), -1)
		for _, line := range mdPrompt.FindAllString(text, -1) {
			_, command, _ := strings.Cut(line, "# ")
			script = append(script, command)
		}
		for _, args := range hactlCalls(strings.Join(script, "")) {
			if _, err := parseCall(args); err != nil {
				t.Errorf("%s: hactl %s: %v", name, strings.Join(args, " "), err)
			}
		}
	}
}

// mdCommand matches a command within a sentence, up to an operator of the shell.
var mdCommand = regexp.MustCompile("`hactl ([^`|>…]+)[^`]*`")

// A sentence may name a command without its arguments, and a flag without its value, but only those that exist.
func TestManualMentions(t *testing.T) {
	for name, text := range manualPages(t) {
		if name == "docs/commands.md" {
			continue
		}
		for _, m := range mdCommand.FindAllStringSubmatch(mdFence.ReplaceAllString(text, ""), -1) {
			if err := checkMention(shellWord.FindAllString(m[1], -1)); err != nil {
				t.Errorf("%s: %s: %v", name, m[0], err)
			}
		}
	}
}

func checkMention(words []string) error {
	c, rest, err := parsingTree().Find(words)
	if err != nil {
		return err
	}
	c.InitDefaultHelpFlag()
	err = c.ParseFlags(rest)
	if _, lacksValue := errors.AsType[*pflag.ValueRequiredError](err); lacksValue {
		return nil
	}
	isPlaceholder := func(word string) bool { return word == strings.ToUpper(word) }
	args := c.Flags().Args()
	if err != nil || !slices.ContainsFunc(args, func(word string) bool { return !isPlaceholder(word) }) {
		return err
	}
	return c.ValidateArgs(args)
}
