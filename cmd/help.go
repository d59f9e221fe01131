package cmd

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/internal/page"
)

// addManual lets cobra's help command print the manual, too. A command wins over a page of its name.
func addManual(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"}) // it has just been added
	ofCommand := help.Run
	help.Use, help.Short = "help [COMMAND | manual | PAGE [SECTION]]", "Show the help of a command, or a page of the manual"
	help.Long, help.Args = help.Short+".", cobra.ArbitraryArgs
	help.RunE = func(c *cobra.Command, args []string) error {
		name, section, _ := strings.Cut(strings.Join(args, "#"), "#")
		command, _, _ := root.Find(args)
		found, isPage := page.Find(name)
		switch {
		case command != root:
		case name == "manual":
			return listPages(c.OutOrStdout())
		case isPage:
			return printPage(c.OutOrStdout(), found, section)
		case strings.Contains(name, "."):
			return cli.Usage(fmt.Sprintf("the manual has no page %.80q", name), "list the pages: hactl help manual")
		}
		ofCommand(c, args)
		return nil
	}
}

func listPages(w io.Writer) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "Print a page with: hactl help PAGE [SECTION]\n\n")
	for _, p := range page.All() {
		fmt.Fprintln(table, strings.TrimRight("  "+p.Name+"\t"+p.Title(), "\t"))
	}
	return table.Flush()
}

func printPage(w io.Writer, p page.Page, section string) error {
	if section == "" {
		_, err := io.WriteString(w, p.Text)
		return err
	}
	for _, s := range p.Sections() {
		if s.Anchor == section {
			_, err := io.WriteString(w, s.Text)
			return err
		}
	}
	return cli.Usage(fmt.Sprintf("%s has no section %.80q", p.Name, section), "print the whole page: hactl help "+p.Name)
}
