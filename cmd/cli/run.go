// Package cli has what all commands share: the flags, the settings, the streams, and how a use
// case is run and its result shown.
package cli

import (
	"cmp"
	"context"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/faults"
)

// Streams are where a command reads and prints.
type Streams struct {
	In  io.Reader
	Out io.Writer // results
	Err io.Writer // progress and errors

	renderer render.Renderer // shows warnings about inputs while a command runs
}

// width returns the number of columns of the terminal of Err, 0 if Err is not a
// terminal.
func (s Streams) width() int { return terminalWidth(s.Err) }

func terminalWidth(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok || os.Getenv("TERM") == "dumb" || !term.IsTerminal(int(f.Fd())) {
		return 0
	}
	columns, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return columns
}

// await returns what read returns, or the cause of ctx if ctx ends first. Then
// read goes on in the background, because a read from a terminal cannot be ended.
func await[T any](ctx context.Context, read func() (T, error)) (value T, err error) {
	done := make(chan struct{})
	var got T
	var failed error
	go func() {
		defer close(done)
		got, failed = read()
	}()
	select {
	case <-ctx.Done():
		return value, context.Cause(ctx)
	case <-done:
		return got, failed
	}
}

// Program is what all commands share.
type Program struct {
	Streams
	Settings string // the settings file
	App      *app.App
	Kubeadm  bool     // the program is called kubeadm
	Warnings []string // about the settings file

	login []string // the environment before UseProxy
}

// Name is the program's name in help texts and commands.
func (h *Program) Name() string {
	if h.Kubeadm {
		return KubeadmName
	}
	return "hactl"
}

// Explain is app.Explain, with kubeadm's exit code if the program is called so.
func (h *Program) Explain(err error) app.Explanation {
	x := app.Explain(err)
	if h.Kubeadm {
		x.Code = kubeadmCode(err, x.Code)
	}
	return x
}

// ShownError is the exit code of an error or a result that was already shown.
type ShownError struct{ Code faults.Code }

func (e *ShownError) Error() string { return "already shown" }

// Renderer returns the renderer of a command, or a fault if it has no such format.
func (h *Program) Renderer(c *cobra.Command, format string) (render.Renderer, error) {
	o := render.Options{Format: format, Out: h.Out, Err: h.Err, Terminal: h.width}
	o.OutTerminal = func() int { return terminalWidth(h.Out) }
	if h.Kubeadm {
		o.Kubeadm, o.Words, o.ToOut = true, kubeadmWords, slices.Contains(runsPhases, c.CommandPath())
		if slices.Contains(ofObjects, c.CommandPath()) {
			o.Format = render.AsKubeadm(format)
		}
	}
	return render.New(o)
}

// Usage returns the fault of a wrong command line.
func Usage(what string, fixes ...string) error {
	return &faults.Fault{What: what, Fixes: faults.Words(fixes...), Exit: faults.CodeUsage}
}

// Use makes the input of a use case and runs it.
type Use func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error)

// Runs returns the RunE of a command: it runs the use case and shows its events
// and its result or error. A result may have an exit code.
func (h *Program) Runs(do Use) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		r, err := h.Renderer(c, OutputFormat(c))
		if err != nil {
			return err
		}
		h.renderer = r
		Warn(r, h.Warnings...)
		Warn(r, UnusedFlags(c, args)...)
		began := time.Now()
		result, err := do(c, args, r)
		if err == nil {
			err = h.protect(result)
		}
		if err != nil {
			x := h.withUnfinished(c, h.Explain(err), began)
			x.Fix = faults.Words(h.pointToCluster(c, x)...).With(x.Fix...)
			r.Error(x)
			return &ShownError{Code: x.Code}
		}
		if h.Kubeadm {
			result = AsKubeadm(c, result)
		}
		if err := r.Result(result); err != nil {
			return faults.CodeFailed.Fault("cannot write the result to standard output", err,
				"check what reads the output; what the command did is done")
		}
		if coded, ok := result.(interface{ Code() faults.Code }); ok && coded.Code() != 0 {
			return &ShownError{Code: coded.Code()}
		}
		return nil
	}
}

// withUnfinished adds to a failure on this host how to end the operations that may be its cause.
func (h *Program) withUnfinished(c *cobra.Command, x app.Explanation, began time.Time) app.Explanation {
	if h.App == nil || h.Kubeadm || strings.HasPrefix(c.CommandPath(), "hactl cluster") {
		return x
	}
	for _, a := range app.UnfinishedHints(c.Context(), h.App.Host, c.CommandPath(), x.Code, began) {
		if !strings.Contains(strings.Join(x.Fix.Texts(), "\n"), cmp.Or(a.Command, a.Text)) {
			x.Fix = x.Fix.With(a)
		}
	}
	return x
}

// OutputFormat is the value of --output.
func OutputFormat(c *cobra.Command) string {
	format, _ := c.Flags().GetString("output")
	if format == Short && c.Name() == "version" {
		return render.Text
	}
	return format
}

// IsVerbose reports whether -v asks for details.
func IsVerbose(c *cobra.Command) bool {
	verbosity, _ := c.Flags().GetInt("v")
	return verbosity >= 1
}

// Short is a format of version only: the version alone.
const Short = "short"
