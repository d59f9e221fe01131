package cmd

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/cmd/cli"
)

// No command ignores --output: each refuses a format that it cannot show.
func TestEveryCommandChecksTheFormat(t *testing.T) {
	t.Setenv("HACTL_DRY_RUN", "true") // should one get further
	count := 0
	commands(newCommand(&cli.Program{}), func(c *cobra.Command) {
		count++
		args := append(strings.Fields(c.CommandPath())[1:], acceptedArguments(t, c)...)
		var out, err bytes.Buffer
		dir := t.TempDir()
		code := execute(t.Context(), cli.Streams{In: strings.NewReader(""), Out: &out, Err: &err}, filepath.Join(dir, "settings.yaml"), filepath.Join(dir, "lock"), "hactl", append(args, "--output", "xml"))
		if code != 2 || out.Len() > 0 || !strings.Contains(err.String(), `"xml" is not an output format`) {
			t.Errorf("%s: exit code %d, output %.80q, errors %q", c.CommandPath(), code, out.String(), err.String())
		}
	})
	if count < 100 {
		t.Errorf("only %d commands are found", count)
	}
}

// acceptedArguments returns arguments that the command takes.
func acceptedArguments(t *testing.T, c *cobra.Command) []string {
	for _, args := range [][]string{nil, c.ValidArgs[:min(1, len(c.ValidArgs))], {"x"}, {"x", "y"}} {
		if c.Args(c, args) == nil {
			return args
		}
	}
	t.Fatalf("%s: no arguments are accepted", c.CommandPath())
	return nil
}

// Results go through the renderer: only it knows the format.
func TestResultsAreRendered(t *testing.T) {
	unrendered := regexp.MustCompile(`RunE:\s+(?:[^h\s]|h[^.\s]|h\.[^R])|\bh\.Out\b`)
	for _, file := range slices.Concat(sources(t, "*.go"), sources(t, "*/*.go")) {
		if slices.Contains([]string{"root.go", "cli/run.go", "cli/help.go", "cluster/shell.go", "hactl/main.go"}, file) {
			continue
		}
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		data = bytes.ReplaceAll(data, []byte("RunE: f.runs(h, "), nil) // of the cluster commands, which calls h.Runs
		if at := unrendered.Find(data); at != nil {
			t.Errorf("%s prints by itself (%q): return a result from cli.Program.Runs", file, at)
		}
	}
}
