package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/config"
)

// Vars are the variables of flags, by the keys of descriptions.
type Vars map[string]any

// Repeated are the values of a flag that is not split at commas.
type Repeated []string

// typedOnly is the annotation of flags that only the command line sets.
const typedOnly = "typed-only"

// Describe adds flags to a set.
func Describe(s *pflag.FlagSet, variables Vars) {
	for key, variable := range variables {
		f, ok := Descriptions[key]
		if !ok {
			panic("flag " + key + " is not described")
		}
		name, _, _ := strings.Cut(key, " of ")
		switch v := variable.(type) {
		case *string:
			if s.StringVarP(v, name, f.short, value[string](f), f.usage); f.unset {
				*v = ""
			}
		case *config.Secret:
			s.StringVarP((*string)(v), name, f.short, "", f.usage)
		case *[]string:
			s.StringSliceVarP(v, name, f.short, value[[]string](f), f.usage)
		case *Repeated:
			s.StringArrayVarP((*[]string)(v), name, f.short, nil, f.usage)
		case *bool:
			s.BoolVarP(v, name, f.short, value[bool](f), f.usage)
		case *config.Switch:
			s.VarPF((*switchValue)(v), name, f.short, f.usage).NoOptDefVal = "true"
		case *int:
			s.IntVarP(v, name, f.short, value[int](f), f.usage)
		case *uint16:
			*v = value[uint16](f)
			s.VarP((*portValue)(v), name, f.short, f.usage)
		case *time.Duration:
			s.DurationVarP(v, name, f.short, value[time.Duration](f), f.usage)
		default:
			panic(fmt.Sprintf("--%s: flags of type %T are not supported", name, v))
		}
		if f.typed {
			s.Lookup(name).Annotations = map[string][]string{typedOnly: {"yes"}}
		}
	}
}

func value[T any](f flag) T {
	v, _ := f.value.(T)
	return v
}

// Required adds a flag that must be set, on the command line or as a setting.
func Required(c *cobra.Command, value *string, flag string) {
	Describe(c.Flags(), Vars{flag: value})
	c.PreRunE = func(*cobra.Command, []string) error {
		if name, _, _ := strings.Cut(flag, " of "); *value == "" {
			return Usage("--"+name+" is missing", "see: "+c.CommandPath()+" --help")
		}
		return nil
	}
}
