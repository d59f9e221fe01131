package cmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/testing/schematest"
	"github.com/hactl/hactl/internal/workflow"
)

// The files in testdata/released were recorded with the code of the latest release, and have every
// line of the release before it. make golden does not rewrite them.
var record = flag.Bool("record", false, "rewrite testdata/released; only for a new release")

// contract is what users rely on: the properties of each command, flag or field.
type contract map[string][]string

// keeps fails the test for everything in a released file that s lacks. A line of the
// file is a name and its properties, separated by tabs.
func (s contract) keeps(t *testing.T, name string) {
	t.Helper()
	file := filepath.Join("testdata", "released", name)
	if *record {
		var b strings.Builder
		for _, name := range slices.Sorted(maps.Keys(s)) {
			fmt.Fprintf(&b, "%s\t%s\n", name, strings.Join(s[name], "\t"))
		}
		if err := os.WriteFile(file, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(file)
	if err != nil || len(data) == 0 {
		t.Fatalf("%s is missing or empty: %v", file, err)
	}
	for line := range strings.Lines(string(data)) {
		released := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		current, exists := s[released[0]]
		lost := slices.DeleteFunc(released[1:], func(p string) bool { return slices.Contains(current, p) })
		if !exists {
			t.Errorf("%s is released, but was removed", released[0])
		} else if len(lost) > 0 {
			t.Errorf("%s is released with %q, but now has %q", released[0], lost, current)
		}
	}
}

func TestReleasedCommands(t *testing.T) {
	s := contract{}
	commands(newCommand(&cli.Program{}), func(c *cobra.Command) {
		s[c.CommandPath()] = commandProperties(c)
		args := acceptedArguments(t, c)
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			// A phase has all flags of its command, and refuses those that it does not use.
			f.Changed = true
			if c.Args(c, args) == nil {
				s[c.CommandPath()+" --"+f.Name] = flagProperties(c, f)
			}
			f.Changed = false
		})
	})
	s.keeps(t, "commands.tsv")
}

func commandProperties(c *cobra.Command) (list []string) {
	if c.Annotations["group"] == "" {
		list = append(list, "runs")
	}
	for _, alias := range c.Aliases {
		list = append(list, "alias="+alias)
	}
	for _, word := range c.ValidArgs {
		list = append(list, "argument="+word)
	}
	for n := range 3 {
		if c.Args(c, slices.Repeat([]string{"x"}, n)) == nil {
			list = append(list, fmt.Sprint("arguments=", n))
		}
	}
	return list
}

func flagProperties(c *cobra.Command, f *pflag.Flag) []string {
	list := []string{f.Value.Type(), "default=" + f.DefValue}
	if f.Shorthand != "" {
		list = append(list, "-"+f.Shorthand)
	}
	if f.NoOptDefVal != "" {
		list = append(list, "alone="+f.NoOptDefVal)
	}
	if c.PersistentFlags().Lookup(f.Name) != nil {
		list = append(list, "inherited")
	}
	return list
}

// TestReleasedFields covers JSON output and configuration files. The tests called
// TestSchema… make sure that the schemas are those of the code.
func TestReleasedFields(t *testing.T) {
	s := contract{}
	for _, file := range slices.Concat(sources(t, "../docs/schemas/*.json"), sources(t, resultSchemas+"*")) {
		for _, fact := range schematest.Facts(schematest.Read(t, file)) {
			field, property, _ := strings.Cut(fact, " ")
			name := filepath.Base(file) + " " + field
			s[name] = append(s[name], property)
		}
	}
	s.keeps(t, "fields.tsv")
}

// testdata/script/released.txtar checks the exit codes of whole commands.
func TestReleasedExitCodes(t *testing.T) {
	for name, c := range map[string]struct {
		err            error
		hactl, kubeadm faults.Code
	}{
		"Failed":      {errors.New("failed"), 1, 1},
		"Usage":       {cli.Usage("unknown flag"), 2, 1},
		"Invalid":     {&config.InvalidError{}, 2, 3},
		"Preflight":   {faults.CodePreflight.Fault("port in use", nil), 3, 2},
		"Timeout":     {&wait.TimeoutError{}, 4, 1},
		"Unsafe":      {faults.CodeUnsafe.Fault("no quorum", nil), 5, 1},
		"Interrupted": {context.Canceled, 130, 130},
	} {
		for kubeadm, want := range map[bool]faults.Code{false: c.hactl, true: c.kubeadm} {
			p := &cli.Program{Kubeadm: kubeadm}
			if got := p.Explain(c.err).Code; got != want {
				t.Errorf("%s: %s exits with %d, want %d", name, p.Name(), got, want)
			}
		}
	}
}

func TestReleasedEventKinds(t *testing.T) {
	got := fmt.Sprint([]workflow.Kind{
		workflow.Started, workflow.Progress, workflow.Warning, workflow.Unchanged,
		workflow.Skipped, workflow.Finished, workflow.Failed, workflow.Undone,
	})
	if want := "[started progress warning unchanged skipped finished failed undone]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestReleasedErrorReasons(t *testing.T) {
	got := fmt.Sprint([]string{nodeinfo.ReasonBusy, nodeinfo.ReasonHeld, nodeinfo.ReasonRebooting})
	if want := "[busy held rebooting]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
