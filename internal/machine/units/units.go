// Package units writes the unit files of systemd that hactl makes, and quotes
// every value in them. It also keeps the copy of hactl that its services run.
package units

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hactl/hactl/config/cmdline"
)

// Setting is one line of a section. It has a Value, the Words of a command, or a
// List of paths or names, which systemd does not expand either.
type Setting struct {
	Name, Value string
	Words, List []string
}

// Service is the unit file of a service that systemd always restarts or, if Once is
// set, that a timer starts and that ends.
type Service struct {
	Once bool
	// Comment is the first line, by which hactl recognizes its own files.
	Comment                    string
	Description, Documentation string
	// After lists units to start after, in addition to the network.
	After []string
	// Command is the program with its absolute path, then its arguments.
	Command    []string
	RestartSec string
	// Unit and Service are further settings of these sections.
	Unit, Service []Setting
	Sandbox       Sandbox
}

// Render returns the unit file. See systemd.unit(5), systemd.service(5). It
// returns an error if a value cannot be quoted.
func (s Service) Render() ([]byte, error) {
	const network = "network-online.target"
	unit := append([]Setting{
		{Name: "Description", Value: s.Description}, {Name: "Documentation", Value: s.Documentation},
		{Name: "Wants", Value: network}, {Name: "After", Value: strings.Join(append([]string{network}, s.After...), " ")},
	}, s.Unit...)
	runs := []Setting{{Name: "Restart", Value: "always"}, {Name: "RestartSec", Value: s.RestartSec}}
	if s.Once {
		runs = []Setting{{Name: "Type", Value: "oneshot"}}
	}
	service := slices.Concat([]Setting{{Name: "ExecStart", Words: s.Command}}, runs, s.Service, s.Sandbox.settings(s.Command))
	sections := []section{{"Unit", unit}, {"Service", service}}
	if !s.Once {
		sections = append(sections, section{"Install", []Setting{{Name: "WantedBy", Value: "multi-user.target"}}})
	}
	return file(s.Comment, sections...)
}

// Timer is the unit file of a timer that starts the service of the same name. A start
// that was missed because the machine was off is made up for.
type Timer struct {
	Comment, Description string
	// Calendar is when it starts the service (systemd.time(7)), Jitter by how much
	// each machine delays that, always by the same time.
	Calendar, Jitter string
}

// Render returns the unit file. See systemd.timer(5).
func (t Timer) Render() ([]byte, error) {
	return file(t.Comment,
		section{"Unit", []Setting{{Name: "Description", Value: t.Description}}},
		section{"Timer", []Setting{
			{Name: "OnCalendar", Value: t.Calendar}, {Name: "RandomizedDelaySec", Value: t.Jitter},
			{Name: "FixedRandomDelay", Value: "yes"}, {Name: "AccuracySec", Value: "1s"}, {Name: "Persistent", Value: "yes"},
		}},
		section{"Install", []Setting{{Name: "WantedBy", Value: "timers.target"}}})
}

// DropIn returns a drop-in of a service unit. See systemd.unit(5). It returns an
// error if a value cannot be quoted.
func DropIn(comment string, service []Setting) ([]byte, error) {
	return file(comment, section{"Service", service})
}

type section struct {
	name     string
	settings []Setting
}

func file(comment string, sections ...section) ([]byte, error) {
	var wrong []error
	texts := make([]string, len(sections))
	for i, s := range sections {
		texts[i] = "[" + s.name + "]\n"
		for _, setting := range s.settings {
			value, err := setting.text()
			if err != nil {
				wrong = append(wrong, fmt.Errorf("%s=: %w", setting.Name, err))
			}
			texts[i] += setting.Name + "=" + value + "\n"
		}
	}
	return []byte(comment + "\n" + strings.Join(texts, "\n")), errors.Join(wrong...)
}

func (s Setting) text() (string, error) {
	if len(s.Words) > 0 {
		return command(s.Words)
	}
	if len(s.List) > 0 {
		var wrong []error
		quoted := make([]string, len(s.List))
		for i, w := range s.List {
			wrong = append(wrong, checkControl(w))
			// Only in commands does systemd expand variables.
			quoted[i] = strings.ReplaceAll(quote(w), "$$", "$")
		}
		return strings.Join(quoted, " "), errors.Join(wrong...)
	}
	if strings.HasSuffix(s.Value, `\`) {
		return "", fmt.Errorf("%q ends with a backslash, which would join it to the next line", s.Value)
	}
	return strings.ReplaceAll(s.Value, "%", "%%"), checkControl(s.Value)
}

// Variable returns a word that systemd replaces by the words of an environment
// variable.
func Variable(name string) string { return variable + name }

const variable = "\x00$"

// command quotes the words. A long command has one word a line.
func command(words []string) (string, error) {
	var wrong []error
	quoted := make([]string, len(words))
	for i, w := range words {
		if name, ok := strings.CutPrefix(w, variable); ok && i > 0 {
			quoted[i] = "$" + name
			continue
		}
		// systemd does not expand $ in the path of the program.
		if i == 0 && (!strings.HasPrefix(w, "/") || strings.Contains(w, "$")) {
			wrong = append(wrong, fmt.Errorf("%q is not an absolute path without $", w))
		}
		wrong = append(wrong, checkControl(w))
		quoted[i] = quote(w)
	}
	between := " "
	if len(words) > 10 {
		between = " \\\n  "
	}
	return strings.Join(quoted, between), errors.Join(wrong...)
}

// checkControl returns an error for a value with a control character, which would
// end the line or hide a part of it from a reader, and for one that is not UTF-8,
// which systemd does not accept.
func checkControl(value string) error {
	switch {
	case !utf8.ValidString(value):
		return fmt.Errorf("%q is not valid UTF-8", value)
	case strings.ContainsFunc(value, func(r rune) bool { return unicode.IsControl(r) && r != '\t' }):
		return fmt.Errorf("%q contains a control character", value)
	}
	return nil
}

// plain matches words that need not be quoted.
var plain = regexp.MustCompile(`^[\w/:.,=@+~-]+$`)

var escapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%", "$", "$$")

// quote quotes a word of a command line, so that systemd neither expands nor
// splits it.
func quote(word string) string {
	if plain.MatchString(word) {
		return word
	}
	return `"` + escapes.Replace(word) + `"`
}

// Values returns the values of a flag in the command of a unit file that Render made.
func Values(file []byte, flag string) []string {
	var list []string
	for _, word := range cmdline.OfUnit(file) {
		if value, ok := strings.CutPrefix(word, "--"+flag+"="); ok {
			list = append(list, value)
		}
	}
	return list
}

// SetFlag returns a unit file that Render made with another value of a flag ("--name=value")
// on its command line, or without the flag if the value is "". A value needs no quotes, or
// those of the value before.
func SetFlag(file []byte, flag, value string) []byte {
	word := regexp.MustCompile(`( |\\\n  )("?)--` + regexp.QuoteMeta(flag) + `=[^\s"]*("?)`)
	with := "${1}${2}--" + flag + "=" + strings.ReplaceAll(value, "$", "$$") + "${3}"
	if value == "" {
		word, with = regexp.MustCompile(`( | \\\n  )"?--`+regexp.QuoteMeta(flag)+`=[^\s"]*"?`), ""
	}
	return word.ReplaceAll(file, []byte(with))
}
