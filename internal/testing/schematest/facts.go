package schematest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Facts returns one line for each thing that users of a schema rely on: that a field
// exists with its type, that it is always present, and that it is never null. A change
// is compatible if it only adds lines.
func Facts(s *Schema) []string {
	list := facts("$", s)
	for name, definition := range s.Defs {
		list = append(list, facts(name, definition)...)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

func facts(path string, s *Schema) []string {
	if s == nil {
		return nil
	}
	var list []string
	add := func(fact string) { list = append(list, path+" "+fact) }
	for _, name := range append([]string{s.Type, s.Ref}, s.Types...) {
		if name != "" && name != "null" {
			add(cmp.Or(s.Format, strings.TrimPrefix(name, "#/$defs/")))
		}
	}
	if s.Type != "" {
		add("non-null")
	}
	if s.Const != nil {
		add(fmt.Sprint("=", *s.Const))
	}
	for _, name := range s.Required {
		list = append(list, path+"."+name+" present")
	}
	for name, property := range s.Properties {
		list = append(list, facts(path+"."+name, property)...)
	}
	for _, alternative := range s.AnyOf {
		list = append(list, facts(path, alternative)...)
	}
	return slices.Concat(list, facts(path+"[]", s.Items), facts(path+".*", s.AdditionalProperties))
}
