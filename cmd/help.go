package cmd

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/help/page"
	"github.com/hactl/hactl/config/kubeadm"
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
		case command != root, name == "":
			ofCommand(c, args)
		case name == "manual":
			return listPages(c.OutOrStdout())
		case isPage:
			return printPage(c.OutOrStdout(), found, section)
		case strings.Contains(name, "."):
			fixes := append(nearestTopics(name), "list the pages: hactl help manual")
			return cli.Usage(fmt.Sprintf("the manual has no page %.80q", name), fixes...)
		default: // released versions succeed here, with the general help
			ofCommand(c, args)
			suggestTopics(c, name, strings.Fields(strings.Join(args, " ")))
		}
		return nil
	}
}

// suggestTopics names the pages and sections with a name like an unknown one, and the sections that mention the words.
func suggestTopics(c *cobra.Command, name string, words []string) {
	const maxMentions = 8
	near := nearestTopics(name)
	c.PrintErrf("\nNo command or page is called %.80q. Try:\n", name)
	for _, line := range append(near, "hactl help manual") {
		c.PrintErrln("  " + line)
	}
	topics := slices.DeleteFunc(page.Mentions(words), func(topic string) bool { return slices.Contains(near, "hactl help "+topic) })
	if len(topics) > 0 {
		c.PrintErrf("These sections mention %.80q:\n", strings.Join(words, " "))
	}
	for _, topic := range topics[:min(len(topics), maxMentions)] {
		c.PrintErrln("  hactl help " + topic)
	}
	if len(topics) > maxMentions {
		c.PrintErrf("  and %d more\n", len(topics)-maxMentions)
	}
}

func listPages(w io.Writer) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "Print a page with: hactl help PAGE [SECTION]\nFind the sections that mention a word: hactl help WORD\n")
	for _, g := range page.Contents() {
		fmt.Fprintf(table, "\n%s:\n", g.Title)
		for _, p := range g.Pages {
			fmt.Fprintln(table, strings.TrimRight("  "+p.Name+"\t"+p.Title(), "\t"))
		}
	}
	return table.Flush()
}

func printPage(w io.Writer, p page.Page, section string) error {
	text, found := p.Part(section)
	if file, isFile := w.(*os.File); isFile && strings.HasSuffix(p.Name, ".md") {
		if columns, _, err := term.GetSize(int(file.Fd())); err == nil && columns > 0 {
			text = page.ForTerminal(text, min(columns, 100)-1)
		}
	}
	if found {
		_, err := io.WriteString(w, text)
		return err
	}
	topics := map[string]string{}
	for _, s := range p.Sections() {
		topics[s.Anchor] = p.Name + " " + s.Anchor
	}
	fixes := append(nearest(section, topics), "print the whole page: hactl help "+p.Name)
	return cli.Usage(fmt.Sprintf("%s has no section %.80q", p.Name, section), fixes...)
}

// nearestTopics returns the commands that print the pages and sections with a name like this one.
func nearestTopics(name string) []string {
	pages, sections := map[string]string{}, map[string]string{}
	for _, g := range page.Contents() {
		for _, p := range g.Pages {
			pages[stem(p.Name)] = p.Name
			for _, s := range p.Sections() {
				if p.Name != "commands.md" { // its sections are the commands' own help
					sections[s.Anchor] = p.Name + " " + s.Anchor
				}
			}
		}
	}
	if list := nearest(stem(name), pages); len(list) > 0 {
		return list
	}
	return nearest(stem(name), sections)
}

// stem returns a file's name without its directory and extension.
func stem(file string) string { return strings.TrimSuffix(path.Base(file), path.Ext(file)) }

// nearest returns a help command for each topic whose name contains all words of typed, or else
// for the one that typed misspells. Topics has the arguments of hactl help by name.
func nearest(typed string, topics map[string]string) (commands []string) {
	const most = 5
	words := strings.FieldsFunc(strings.ToLower(typed), func(r rune) bool { return strings.ContainsRune("-_# ", r) })
	names := slices.Sorted(maps.Keys(topics))
	near := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(name, word) })
	})
	if len(near) == 0 {
		near = []string{kubeadm.Nearest(typed, names)}
	}
	for _, name := range near {
		command := "hactl help " + topics[name]
		if name != "" && len(commands) < most && !slices.Contains(commands, command) {
			commands = append(commands, command)
		}
	}
	return commands
}
