package manual

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Reference returns the page docs/commands.md. Schemas returns the names of the schemas
// of a command's JSON result.
func Reference(root *cobra.Command, schemas func(*cobra.Command) []string) string {
	r := &reference{schemas: schemas, flagTables: map[string]*cobra.Command{}}
	r.block("# Command reference")
	r.block("<!-- Generated from the help texts by make golden. Do not edit. -->")
	r.block("`hactl COMMAND --help` prints the same information. " +
		"[JSON output](json.md) explains the output formats and exit codes.")
	r.subcommands(root)
	r.block("Every command accepts:")
	r.flags(root)
	for _, c := range visible(root)[1:] {
		if !isPhase(c) || c.Name() == "phase" {
			r.command(c)
		}
	}
	return strings.Join(r.blocks, "\n\n") + "\n"
}

type reference struct {
	blocks     []string
	schemas    func(*cobra.Command) []string
	flagTables map[string]*cobra.Command // the first command with each table
}

func (r *reference) block(text string) { r.blocks = append(r.blocks, text) }

func (r *reference) command(c *cobra.Command) {
	level := min(len(strings.Fields(c.CommandPath())), 3)
	r.block(strings.Repeat("#", level) + " " + c.CommandPath())
	r.block(description(c))
	if c.Name() == "phase" {
		r.phases(c)
		return
	}
	r.subcommands(c)
	if isGroup(c) {
		return
	}
	c.LocalFlags() // completes the flags that UseLine reads
	r.block("Usage: `" + c.UseLine() + "`")
	if c.HasExample() {
		example := "  " + strings.ReplaceAll(strings.TrimRight(c.Example, "\n"), "\n ", "\n   ")
		r.block(example)
	}
	r.flags(c)
	var links []string
	for _, name := range r.schemas(c) {
		links = append(links, fmt.Sprintf("[%s](schemas/results/%[1]s.json)", name))
	}
	r.block("JSON result: " + strings.Join(links, " or "))
}

func link(c *cobra.Command) string {
	anchor := strings.NewReplacer(" ", "-", ".", "").Replace(c.CommandPath())
	return fmt.Sprintf("[%s](#%s)", c.CommandPath(), anchor)
}

func (r *reference) subcommands(c *cobra.Command) {
	if !c.HasAvailableSubCommands() {
		return
	}
	table := "| Command | Purpose |\n|---|---|"
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			table += fmt.Sprintf("\n| %s | %s |", link(sub), escape(sub.Short))
		}
	}
	r.block(table)
}

// phases lists the phases in one table, because their flags are those of their command.
func (r *reference) phases(group *cobra.Command) {
	table := "| Phase | Purpose | Flags |\n|---|---|---|"
	for _, c := range slices.DeleteFunc(visible(group), isGroup) {
		var names []string
		for _, f := range ownFlags(c) {
			names = append(names, "`--"+f.Name+"`")
		}
		name := strings.TrimPrefix(c.CommandPath(), group.CommandPath()+" ")
		table += fmt.Sprintf("\n| `%s` | %s | %s |", name, escape(c.Short), strings.Join(names, " "))
	}
	r.block(table)
}

func (r *reference) flags(c *cobra.Command) {
	flags := ownFlags(c)
	table := "| Flag | Meaning |\n|---|---|"
	for _, f := range flags {
		value, usage := pflag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + value)
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
			usage += " (default: " + f.DefValue + ")"
		}
		table += fmt.Sprintf("\n| `%s` | %s |", name, escape(strings.ReplaceAll(usage, "\n", " ")))
	}
	if first := r.flagTables[table]; first != nil && len(flags) > 2 {
		r.block("Takes the same flags as " + link(first) + ".")
	} else if len(flags) > 0 {
		r.flagTables[table] = c
		r.block(table)
	}
}

func ownFlags(c *cobra.Command) (list []*pflag.Flag) {
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			list = append(list, f)
		}
	})
	return list
}
