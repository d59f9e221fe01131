package cli

import (
	"context"
	"errors"
	"maps"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/config/kubeadm"
)

// RefuseArguments makes c and all commands below it refuse arguments, except
// commands that have set Args.
func RefuseArguments(c *cobra.Command) {
	if c.Args == nil {
		c.Args = noArgs
	}
	for _, sub := range c.Commands() {
		RefuseArguments(sub)
	}
}

// noArgs refuses arguments with a fault instead of cobra's plain error.
func noArgs(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	fixes := slices.Clone(pointers[c.CommandPath()+" "+args[0]])
	if ext := filepath.Ext(args[0]); (ext == ".yaml" || ext == ".yml") && c.Flags().Lookup("config") != nil {
		fixes = append(fixes, "did you mean: --config FILE")
	}
	if c.SuggestionsMinimumDistance <= 0 {
		c.SuggestionsMinimumDistance = 2 // cobra's own default
	}
	if near := c.SuggestionsFor(args[0]); len(near) > 0 && len(fixes) == 0 {
		fixes = append(fixes, "did you mean: "+c.CommandPath()+" "+strings.Join(near, ", "))
	}
	return Usage("unknown command or argument: "+args[0], append(fixes, SeeHelp(c))...)
}

// AnyNumber is the most arguments of a command that takes any number.
const AnyNumber = math.MaxInt

// Arguments accepts from least to most arguments, none of them blank if one is
// required. What it refuses is not shown, because it may be a secret.
func Arguments(least, most int, what string, fixes ...string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		blank := slices.ContainsFunc(args, func(a string) bool { return strings.TrimSpace(a) == "" })
		if len(args) < least || len(args) > most || least > 0 && blank {
			return Usage("name "+what, append(fixes, SeeHelp(c))...)
		}
		return nil
	}
}

// Positional are the arguments of a use case and of its phases, as the usage
// shows them; the zero value means none.
type Positional struct {
	Usage string
	Check cobra.PositionalArgs
	// Example follows the name of each phase in the example of its help.
	Example string
}

// OneOf accepts one argument, which is in the list.
func OneOf(what string, list []string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) == 1 && slices.Contains(list, args[0]) {
			return nil
		}
		return Usage("name exactly one "+what, "use one of: "+strings.Join(list, " "), SeeHelp(c))
	}
}

// similarFlag returns the fix for a flag that does not exist: the flag that may be
// meant, if there is one.
func similarFlag(c *cobra.Command, err error) []string {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return nil
	}
	var names []string
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	if near := kubeadm.Nearest(unknown.GetSpecifiedName(), names); near != "" {
		return []string{"did you mean: --" + near}
	}
	return nil
}

// SeeHelp returns the fix that names the help of a command.
func SeeHelp(c *cobra.Command) string { return "see: " + c.CommandPath() + " --help" }

// Absolute returns the absolute path of p; "" stays "".
func Absolute(p string) string {
	if p == "" {
		return p
	}
	if abs, err := filepath.Abs(p); err == nil {
		return abs
	}
	return p
}

// OneInput refuses to read standard input twice.
func OneInput(files ...string) error {
	n := 0
	for _, f := range files {
		if f == "-" {
			n++
		}
	}
	if n <= 1 {
		return nil
	}
	return Usage("standard input cannot be read twice", "put one of them into a file")
}

var pinShape = regexp.MustCompile(`^sha256:[0-9a-fA-F]{64}$`)

// ParsePins checks the hashes of CAs; fix says where to get them.
func ParsePins(pins []string, fix string) ([]string, error) {
	var list []string
	for _, pin := range pins {
		if !pinShape.MatchString(pin) {
			return nil, Usage("--ca-cert-hash is not sha256: and 64 hexadecimal digits", fix)
		}
		list = append(list, strings.ToLower(pin))
	}
	return list, nil
}

// completionLimit is how long someone who presses the tab key waits.
const completionLimit = 3 * time.Second

// CompleteArguments lets a shell complete the arguments with what the cluster has:
// name to description. Without an answer there are none.
func CompleteArguments(most int, read func(ctx context.Context) (map[string]string, error)) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, _ string) (list []string, _ cobra.ShellCompDirective) {
		if len(args) < most {
			ctx, cancel := context.WithTimeout(c.Context(), completionLimit)
			defer cancel()
			found, _ := read(ctx)
			for _, name := range slices.Sorted(maps.Keys(found)) {
				if !slices.Contains(args, name) {
					list = append(list, strings.TrimRight(cobra.CompletionWithDesc(name, found[name]), "\t"))
				}
			}
		}
		return list, cobra.ShellCompDirectiveNoFileComp
	}
}

// Changed lists the flags that are set, on the command line or as settings.
func Changed(flags *pflag.FlagSet) []string {
	var names []string
	flags.Visit(func(f *pflag.Flag) { names = append(names, f.Name) })
	slices.Sort(names)
	return names
}
