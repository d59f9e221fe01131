package cli

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/workflow"
)

// Single is a result with one named value. As text it is only the value, as JSON an object.
type Single map[string]string

// Document says that the value is for programs.
func (Single) Document() {}

// Text writes the value.
func (s Single) Text(w io.Writer) error {
	for _, value := range s {
		if _, err := io.WriteString(w, strings.TrimRight(value, "\n")+"\n"); err != nil {
			return err
		}
	}
	return nil
}

// Warn reports what was noticed while the configuration was read.
func Warn(r render.Renderer, warnings ...string) {
	for _, w := range warnings {
		r.Event(ConfigWarning(w))
	}
}

// ConfigWarning returns the event of a warning about a configuration file.
func ConfigWarning(reason string) workflow.Event {
	return workflow.Event{Phase: "config", Kind: workflow.Warning, At: time.Now(), Reason: reason}
}

// Lines shows each event immediately, on a line of its own, as logs need it. The
// log adds the time.
func Lines(c *cobra.Command, h *Program, r render.Renderer) func(workflow.Event) {
	if OutputFormat(c) == render.JSON {
		return r.Event
	}
	return func(e workflow.Event) {
		if e.Kind == workflow.Warning {
			fmt.Fprint(h.Err, "warning: ")
		}
		fmt.Fprintln(h.Err, e.Reason)
	}
}
