// Package pages parses the pages of docs/, so that the end-to-end tests can run their
// commands. It defines the format of a fenced block:
//
//	```console TestExternal       commands, "HOST# command", with their output
//	```yaml TestExternal cp-1:cluster.yaml       a file on a host, below /root
//	```yaml TestTeams laptop:cluster.yaml#Hosts  fields to add to a document of such a file
//
// The words after the language name the tests that run the block. Browsers do not
// display them.
package pages

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Block is one fenced block of a page.
type Block struct {
	// Section is the last heading above the block, Line that of its fence.
	Section  string
	Line     int
	Language string
	// Tests run the block.
	Tests []string
	// Hosts and File are the destination of a block that is a file.
	Hosts []string
	File  string
	Text  string
}

// Command is one command of a block with the language console.
type Command struct {
	Hosts []string
	Text  string // for a shell
	// Code is the exit code in the comment, or 0.
	Code int
	// Output are the lines of expected output; "…" matches anything.
	Output []string
}

var (
	heading  = regexp.MustCompile(`^#+ +(.*)$`)
	target   = regexp.MustCompile(`^([a-z0-9,-]+):(\S+)$`)
	prompt   = regexp.MustCompile(`^([a-z0-9-]+(?:,[a-z0-9-]+)*)# (.*)$`)
	exitCode = regexp.MustCompile(` # exit code (\d+)`)
)

// Parse returns the fenced blocks of a page. It returns an error for a block that does
// not end, and for a word after the language that is neither a test nor a file.
func Parse(page string) ([]Block, error) {
	var list []Block
	var open *Block
	section, number := "", 0
	for line := range strings.Lines(page) {
		number++
		line = strings.TrimRight(line, "\n")
		switch info, fence := strings.CutPrefix(line, "```"); {
		case open != nil && fence:
			list, open = append(list, *open), nil
		case open != nil:
			open.Text += line + "\n"
		case fence:
			b, err := begin(info)
			if err != nil {
				return nil, fmt.Errorf("line %d: %w", number, err)
			}
			b.Section, b.Line = section, number
			open = &b
		case heading.MatchString(line):
			section = heading.FindStringSubmatch(line)[1]
		}
	}
	if open != nil {
		return nil, fmt.Errorf("line %d: the block does not end", open.Line)
	}
	return list, nil
}

// begin parses the words after a fence.
func begin(info string) (Block, error) {
	var b Block
	words := strings.Fields(info)
	if len(words) == 0 {
		return b, nil
	}
	b.Language = words[0]
	for _, word := range words[1:] {
		at := target.FindStringSubmatch(word)
		switch {
		case strings.HasPrefix(word, "Test"):
			b.Tests = append(b.Tests, word)
		case at != nil:
			b.Hosts, b.File = strings.Split(at[1], ","), at[2]
		default:
			return b, fmt.Errorf("%q is neither a test nor HOST:FILE", word)
		}
	}
	return b, nil
}

// Run reports whether a test runs the block.
func (b Block) Run(test string) bool { return slices.Contains(b.Tests, test) }

// Commands parses a block with the language console. It returns an error if the block

// does not begin with a prompt.
func (b Block) Commands() ([]Command, error) {
	var list []Command
	lines := strings.Split(strings.TrimSpace(b.Text), "\n")
	for i := 0; i < len(lines); i++ {
		at := prompt.FindStringSubmatch(lines[i])
		if at == nil {
			if len(list) == 0 {
				return nil, fmt.Errorf("line %d: the block does not begin with a prompt such as cp-1#", b.Line)
			}
			if line := strings.TrimSpace(lines[i]); line != "" {
				list[len(list)-1].Output = append(list[len(list)-1].Output, line)
			}
			continue
		}
		c := Command{Hosts: strings.Split(at[1], ","), Text: at[2]}
		for strings.HasSuffix(lines[i], `\`) && i+1 < len(lines) {
			i++
			c.Text += "\n" + lines[i]
		}
		if code := exitCode.FindStringSubmatch(c.Text); code != nil {
			c.Code, _ = strconv.Atoi(code[1]) // digits only
		}
		list = append(list, c)
	}
	return list, nil
}

// Missing returns the first line of the expected output that was not printed in this
// order, or "".
func (c Command) Missing(printed string) string {
	lines := strings.Split(printed, "\n")
	for _, want := range c.Output {
		if want == "…" { // any number of lines
			continue
		}
		parts := strings.Split(want, "…")
		for i := range parts {
			parts[i] = regexp.QuoteMeta(parts[i])
		}
		pattern := regexp.MustCompile("^" + strings.Join(parts, ".*") + "$")
		i := slices.IndexFunc(lines, func(line string) bool { return pattern.MatchString(strings.TrimSpace(line)) })
		if i < 0 {
			return want
		}
		lines = lines[i+1:]
	}
	return ""
}
