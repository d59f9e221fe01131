package spec

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/config/kubeadm/wire"
)

// Limits of drainChecks.
const (
	maxDrainChecks      = 16
	maxCheckSize        = 16 << 10 // bytes
	defaultCheckTimeout = 30 * time.Minute
	maxCheckTimeout     = 24 * time.Hour
)

// DrainCheck is a command that must pass before a node is drained.
type DrainCheck struct {
	Name string `json:"name"`
	// Script is for sh. It may have a secret.
	Script string `json:"-"`
	// Timeout is how long it may fail.
	Timeout time.Duration `json:"-"`

	hosts selection
}

// DrainChecksOf returns the checks that select a host, in the order of the file.
func (s *Spec) DrainChecksOf(h Host) []DrainCheck {
	return slices.DeleteFunc(slices.Clone(s.DrainChecks), func(c DrainCheck) bool { return !h.Role.IsNode() || !c.hosts.includes(h) })
}

func isCheckName(name string) bool { return len(validation.IsDNS1123Label(name)) == 0 }

func (l *loader) readDrainChecks(entries []wire.DrainCheck) {
	if len(entries) > maxDrainChecks {
		l.problem("drainChecks", "join some of them into one", "has %d entries; the limit is %d", len(entries), maxDrainChecks)
		return
	}
	for i, entry := range entries {
		at := fmt.Sprintf("drainChecks[%d]", i)
		c := DrainCheck{Name: entry.Name, Script: entry.Check, Timeout: defaultCheckTimeout}
		switch {
		case !isCheckName(c.Name):
			l.problem(at+".name", "use up to 63 lower-case letters, digits and -", "%.80q is not a name", c.Name)
		case slices.ContainsFunc(l.DrainChecks, func(other DrainCheck) bool { return other.Name == c.Name }):
			l.problem(at+".name", "give each check its own name", "%q is also that of an earlier check", c.Name)
		}
		l.checkScript(at+".check", c.Script)
		if entry.Timeout != nil {
			c.Timeout = entry.Timeout.Duration
		}
		if c.Timeout < time.Second || c.Timeout > maxCheckTimeout {
			l.problem(at+".timeout", "write one such as 2h", "must be from 1s to 24h")
		}
		c.hosts = l.readSelector(at+".selector", entry.Selector, func(h Host) bool { return h.Role.IsNode() })
		l.DrainChecks = append(l.DrainChecks, c)
	}
}

func (l *loader) checkScript(at, script string) {
	isCommand := func(line string) bool {
		line = strings.TrimSpace(line)
		return line != "" && !strings.HasPrefix(line, "#")
	}
	switch {
	case len(script) > maxCheckSize:
		l.problem(at, "copy a longer script to the control planes with files, and call it here",
			"has %d bytes; the limit is %d KiB", len(script), maxCheckSize>>10)
	case strings.ContainsRune(script, 0):
		l.problem(at, "remove it", "has a NUL character")
	case !slices.ContainsFunc(strings.Split(script, "\n"), isCommand):
		l.problem(at, "write a shell command that fails while no node may be drained", "has no command")
	}
}

// omitCommands replaces the drain checks of a record by their names. A host could have written any command
// there, and an imported file would run it as root on another one.
func (r *Record) omitCommands() {
	for _, c := range r.Hosts.DrainChecks {
		r.DrainChecks = append(r.DrainChecks, c.Name)
	}
	r.DrainChecks = slices.DeleteFunc(r.DrainChecks, func(name string) bool { return !isCheckName(name) })
	r.DrainChecks = r.DrainChecks[:min(len(r.DrainChecks), maxDrainChecks)]
	r.Hosts.DrainChecks, r.Omitted.DrainChecks = nil, nil
}
