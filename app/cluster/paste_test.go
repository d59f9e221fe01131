package cluster_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/internal/faults"
)

var (
	// adviceLines match the fixes of a finding or an error, and lines at the margin, such as notes.
	adviceLines = regexp.MustCompile(`(?m)^( *)fix  +.*(?:\n {9,}[^ \n].*)*|^(?:note|warning|To |See ).*`)
	// quoted matches a host's own words, whose commands are for a login there.
	quoted = regexp.MustCompile(`\S+ says: .*`)
	// afterLogin matches a command for hosts that hactl does not reach.
	afterLogin = regexp.MustCompile(`log in to each in turn, and run: (hactl .*)`)
	// outsideTheFile matches a system's command for a node that the file does not list.
	outsideTheFile = regexp.MustCompile(`log in to \S+ as root: (on \S+: )?(systemctl|journalctl|crictl) .*`)
	// mention matches a program with the words up to the next punctuation.
	mention = regexp.MustCompile(`(?:: |  |\bor |\brun |\bthen )((?:hactl|kubectl|systemctl|journalctl|crictl) [^;(\n]*?)(?:, |;|\.?$|\.? \(|\n)`)
)

// checkAdvice fails unless each command that an output advises would work where that was printed.
func (s *site) checkAdvice(text string) {
	s.Helper()
	for _, lines := range adviceLines.FindAllString(text, -1) {
		lines = quoted.ReplaceAllStringFunc(lines, func(line string) string {
			if strings.Contains(line, "hactl cluster ") {
				return line
			}
			return ""
		})
		for _, m := range afterLogin.FindAllStringSubmatch(lines, -1) {
			if err := parsesOnHost(strings.Fields(m[1])); err != nil {
				s.Errorf("%q cannot be pasted: %v; in:\n%s", m[1], err, lines)
			}
		}
		lines = afterLogin.ReplaceAllString(lines, "")
		lines = outsideTheFile.ReplaceAllString(lines, "")
		for _, m := range mention.FindAllStringSubmatch(lines, -1) {
			isTitle := strings.HasSuffix(m[1], " is not finished")
			if err := pasteable(strings.Fields(m[1])); err != nil && !isTitle {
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
	case words[1] != "cluster" && words[1] != "config" && words[1] != "help":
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

func TestRewordingChangesNoHostCommandOrCode(t *testing.T) {
	for _, text := range []string{"see why", "there", "on cp-2", "on another control plane"} {
		simulate(t, "stacked", func(s *site) {
			s.failOn("worker-1", "join", faults.CodeUnsafe.Fault(text, nil, text+": journalctl").With(
				faults.Here.Run(text, "dmesg | tail"),
				faults.OtherControlPlane.Run(text, "hactl node remove worker-1"),
				faults.RemoveLost(text, "cp-2")))
			said := "worker-1 says: " + text + ": "
			s.apply().exits(5,
				said+"journalctl\n",
				said+"hactl cluster ssh worker-1 -- 'dmesg | tail'\n",
				said+"hactl cluster ssh cp-1 -- hactl node remove worker-1\n",
			).lacks("--lost", "remove cp-2")
		})
	}
}
