package cluster_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

var (
	// adviceLines match the fixes of a finding or an error, and lines at the margin, such as notes.
	adviceLines = regexp.MustCompile(`(?m)^( *)fix  +.*(?:\n {9,}[^ \n].*)*|^(?:note|warning|To |See ).*`)
	// mention matches a program with the words up to the next punctuation.
	mention = regexp.MustCompile(`(?:: |  |\bor |\brun |\bthen )((?:hactl|kubectl|systemctl|journalctl|crictl) [^;(\n]*?)(?:, |;|\.?$|\.? \(|\n)`)
)

// checkAdvice fails unless each command that an output advises would work where that was printed.
func (s *site) checkAdvice(text string) {
	s.Helper()
	for _, lines := range adviceLines.FindAllString(text, -1) {
		for _, m := range mention.FindAllStringSubmatch(lines, -1) {
			if err := pasteable(strings.Fields(m[1])); err != nil {
				s.Errorf("%q cannot be pasted: %v; in:\n%s", m[1], err, lines)
			}
		}
	}
}

// treeInUse guards the flags of commandTree, which parsing changes.
var treeInUse sync.Mutex

// pasteable parses a command that prose may follow.
func pasteable(words []string) error {
	if words[0] != "hactl" {
		return errors.New("it names no host")
	}
	treeInUse.Lock()
	defer treeInUse.Unlock()
	c, rest, err := commandTree().Find(words[1:])
	switch {
	case err != nil || !c.HasParent():
		return nil // a sentence about hactl
	case words[1] != "cluster" && words[1] != "config":
		return errors.New("it is a node command")
	case c.HasSubCommands():
		return errors.New("it is only a group of commands")
	}
	c.InitDefaultHelpFlag()
	if err := c.ParseFlags(rest); err != nil {
		return err
	}
	args := c.Flags().Args()
	if dashes := slices.Index(rest, "--"); c.Name() == "ssh" && dashes >= 0 {
		if dashes != 1 {
			return errors.New("it does not name exactly one host")
		}
		return parsesOnHost(rest[dashes+1:])
	}
	for n := range len(args) + 1 {
		if c.ValidateArgs(args[:n]) == nil {
			return nil
		}
	}
	return c.ValidateArgs(args)
}

func parsesOnHost(words []string) error {
	if words[0] != "hactl" {
		return nil
	}
	c, rest, err := commandTree().Find(words[1:])
	if err != nil || !c.HasParent() {
		return fmt.Errorf("hosts have no command %q", words)
	}
	c.InitDefaultHelpFlag()
	return c.ParseFlags(rest)
}

func TestPasteCheckFindsWhatWouldFail(t *testing.T) {
	for line, works := range map[string]bool{
		"hactl cluster repair":                        true,
		"hactl cluster apply --lost cp-1 and wait":    true,
		"hactl cluster ssh cp-1 -- hactl reset --yes": true,
		"hactl does not replace it":                   true,
		"hactl node repair":                           false,
		"kubectl get nodes":                           false,
		"hactl cluster snapshot":                      false,
		"hactl cluster logs cp-1":                     false,
		"hactl cluster apply --lose cp-1":             false,
		"hactl cluster ssh -- df":                     false,
		"hactl cluster ssh cp-1 -- hactl reset --now": false,
	} {
		if err := pasteable(strings.Fields(line)); works != (err == nil) {
			t.Errorf("%s: %v", line, err)
		}
	}
}
