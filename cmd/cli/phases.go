package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/workflow"
)

// newPhaseList is `… phase list`.
func newPhaseList[S any](h *Program, useCase string, list []workflow.Phase[S]) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List the phases with their inputs and outputs",
		Example: "  hactl " + useCase + " phase list",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return TreeOf(list), nil
		}),
	}
}

// PhaseTree lists the visible phases, parents first.
type PhaseTree struct {
	Phases []phaseEntry `json:"phases"`
}

type phaseEntry struct {
	Path    string   `json:"path"` // as --skip-phases takes it
	Title   string   `json:"title"`
	Aliases []string `json:"aliases,omitempty"`
	Reads   []string `json:"reads,omitempty"`
	Writes  []string `json:"writes,omitempty"`
}

// TreeOf returns the names and titles of phases, for JSON.
func TreeOf[S any](list []workflow.Phase[S]) PhaseTree {
	var t PhaseTree
	workflow.Walk(list, func(path string, p *workflow.Phase[S]) {
		if !p.Hidden {
			t.Phases = append(t.Phases, phaseEntry{Path: path, Title: p.Title, Aliases: p.Aliases, Reads: p.Reads, Writes: p.Writes})
		}
	})
	return t
}

// Text writes the tree, each phase with what it reads and writes.
func (t PhaseTree) Text(w io.Writer) error {
	var b strings.Builder
	for _, p := range t.Phases {
		depth := strings.Count(p.Path, "/")
		margin := strings.Repeat("  ", depth)
		fmt.Fprintf(&b, "%s%-*s %s\n", margin, 31-len(margin), p.Path[strings.LastIndex(p.Path, "/")+1:], p.Title)
		for _, part := range []struct {
			verb  string
			names []string
		}{{"reads", p.Reads}, {"writes", p.Writes}} {
			if len(part.names) > 0 {
				fmt.Fprintf(&b, "%s  %-6s %s\n", margin, part.verb, strings.Join(part.names, "\n"+margin+"         "))
			}
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// NewPhases is `… phase …`: a command for each phase of a use case. A phase with
// sub-phases has a further command "all". Each takes the arguments of the use
// case. Common are the flags that all phases take; register
// adds all flags of the use case, and run runs it with one phase only.
func NewPhases[S any](h *Program, useCase string, takes Positional, list []workflow.Phase[S], common []string, register func(*pflag.FlagSet), run func(h *Program, only ...string) Use) *cobra.Command {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	register(flags)
	var add func(parent *cobra.Command, list []workflow.Phase[S], path string, above []string)
	add = func(parent *cobra.Command, list []workflow.Phase[S], path string, above []string) {
		for _, p := range list {
			sub := strings.TrimPrefix(path+"/"+p.Name, "/")
			c := &cobra.Command{Use: p.Name + takes.Usage, Short: p.Title, Args: takes.Check, RunE: h.Runs(run(h, sub))}
			share(c, flags)
			own(c, flagsOf(p, above, common))
			example := "  hactl " + useCase + " phase " + strings.ReplaceAll(sub, "/", " ")
			c.Example = example + takes.Example + switchOf(c, sub)
			if slices.ContainsFunc(p.Phases, func(q workflow.Phase[S]) bool { return !q.Hidden }) {
				c.Use, c.Short = "all"+takes.Usage, "Run all phases of "+p.Name
				c.Example = example + " all" + takes.Example
				c = Group(p.Name, p.Title, c)
				add(c, p.Phases, sub, either(p.Flags, above))
			}
			c.Aliases, c.Hidden = p.Aliases, p.Hidden
			parent.AddCommand(c)
		}
	}
	c := Group("phase", "Run a single phase of "+useCase, newPhaseList(h, useCase, list))
	add(c, list, "", nil)
	return c
}

// switchOf returns the flag that turns an optional phase on, such as
// " --upload-certs", or "" if the phase has none.
func switchOf(c *cobra.Command, phase string) string {
	if f := c.Flags().Lookup(phase); f != nil && !f.Hidden && f.Value.Type() == "bool" {
		return " --" + phase
	}
	return ""
}

// flagsOf returns the flags of a phase and of its sub-phases. Above are the flags
// of the group that the phase is in.
func flagsOf[S any](p workflow.Phase[S], above, common []string) []string {
	above = either(p.Flags, above)
	list := slices.Concat(common, above)
	if p.Patches {
		list = append(list, "patches")
	}
	for _, sub := range p.Phases {
		list = append(list, flagsOf(sub, above, common)...)
	}
	return slices.DeleteFunc(list, func(name string) bool { return slices.Contains(above, "-"+name) })
}

// either returns the first list unless it is nil.
func either(a, b []string) []string {
	if a != nil {
		return a
	}
	return b
}

// PhaseList returns the phases as lines of a help text.
func PhaseList[S any](list []workflow.Phase[S]) string {
	var b strings.Builder
	workflow.Walk(list, func(path string, p *workflow.Phase[S]) {
		if !p.Hidden {
			depth := strings.Count(path, "/")
			b.WriteString(strings.Repeat("  ", depth+1) + p.Name + strings.Repeat(" ", max(2, 31-2*depth-len(p.Name))) + p.Title + "\n")
		}
	})
	return b.String()
}

// share gives a command a copy of each flag, which can be hidden or marked. All
// commands share the values, because only one of them runs. Registering every
// flag again for each phase would take a tenth of all the memory that init
// allocates.
func share(c *cobra.Command, flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		mine := *f
		mine.Annotations = maps.Clone(f.Annotations)
		c.Flags().AddFlag(&mine)
	})
}

// own hides all flags of a command but the named ones, and refuses the hidden
// ones on the command line. The environment and the settings file can still set
// them, because settings apply to every command.
func own(c *cobra.Command, names []string) {
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = !slices.Contains(names, f.Name) })
	takes := c.Args
	if takes == nil {
		takes = noArgs
	}
	c.Args = func(c *cobra.Command, args []string) error {
		if err := takes(c, args); err != nil {
			return err
		}
		// Settings are not applied yet: these flags are on the command line.
		var problem error
		c.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
			if f.Changed && f.Hidden && problem == nil {
				fix := "set it in a file for --config"
				if ofRun(f.Name) {
					fix = "leave it out: the phase does not need it"
				}
				problem = Usage(c.CommandPath()+" has no flag --"+f.Name, fix,
					"see: "+c.CommandPath()+" --help")
			}
		})
		return problem
	}
}
