package upgrade

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/templates/patch"
)

// Edits are manual changes, by the path of a file or the title of an object.
type Edits map[string][]patch.Edit

// Kept is a file or an object whose manual changes an upgrade carries over. It has no values,
// which may be secret.
type Kept struct {
	Name   string   `json:"name"`
	Fields []string `json:"fields"`
}

// Kept returns the changes that are not in conflict with the upgrade, by name.
func (e Edits) Kept() []Kept {
	var list []Kept
	for _, name := range slices.Sorted(maps.Keys(e)) {
		k := Kept{Name: name}
		for _, edit := range e[name] {
			if !edit.Conflict {
				k.Fields = append(k.Fields, textfile.Foreign(edit.Field))
			}
		}
		if len(k.Fields) > 0 {
			list = append(list, k)
		}
	}
	return list
}

// Conflicts returns a *faults.Fault for each field that both a user and the upgrade change.
func (e Edits) Conflicts() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(e)) {
		for _, edit := range e[name] {
			if !edit.Conflict {
				continue
			}
			errs = append(errs, faults.CodePreflight.Fault(
				"a manual change of "+name+" conflicts with the configuration",
				fmt.Errorf("%s is %s, and would become %s", textfile.Foreign(edit.Field), shown(edit.Field, edit.Live), shown(edit.Field, edit.Next)),
				"to keep the current value: hactl diff --adopt '"+name+"'",
				"to take the configuration's: hactl diff --drop '"+name+"'"))
		}
	}
	return errors.Join(errs...)
}

// maySecret matches fields, and values with fields, that can hold secrets.
var maySecret = regexp.MustCompile(`\.env\b|"env"|Header`)

func shown(field, value string) string {
	switch {
	case value == "":
		return "unset"
	case maySecret.MatchString(field + " " + value):
		return "[redacted]"
	}
	return textfile.Foreign(value)
}

// PrintKept lists manual changes that stay.
func PrintKept(out *report.Printer, list []Kept) {
	var lines []string
	for _, k := range list {
		lines = append(lines, k.Name)
		for _, field := range k.Fields {
			lines = append(lines, "  "+field)
		}
	}
	section(out, "These differences from the configuration are kept (see hactl diff):", lines)
}
