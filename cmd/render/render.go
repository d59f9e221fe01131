// Package render shows what a run does: the same events and results as text
// for people or as JSON for programs. Results go to standard output,
// progress for people to standard error.
package render

import (
	"io"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/workflow"
)

// Renderer shows one run.
type Renderer interface {
	// Title is shown first.
	Title(text string)
	// Event is called for every event, one at a time.
	Event(workflow.Event)
	// Ask shows a question before its answer is read. It shows nothing if the
	// output is for programs.
	Ask(question string)
	// Result ends a successful run.
	Result(r Result) error
	// Error ends a failed run.
	Error(x app.Explanation)
}

// Reworder is a Renderer of text for people, whose words a command can change while it runs.
type Reworder interface {
	Reword(edit func(string) string)
}

// Result is what a use case returns.
type Result interface {
	// Text writes the result for people.
	Text(w io.Writer) error
}

// The formats that flag --output takes.
const (
	Text = "text"
	JSON = "json"
	YAML = "yaml" // the result only; the rest is text
)

// Objects is a result that kubeadm prints as objects of its output API, one after
// the other.
type Objects interface {
	Objects() []any
}

// Document is a result whose text is a file or a script, for programs. It is
// written as it is.
type Document interface {
	Document()
}

// Remarked is a Document with remarks for people, which follow it on standard error.
type Remarked interface {
	Document
	Remarks(w io.Writer) error
}

// Options are where and how a run is shown.
type Options struct {
	// Format is Text, JSON, YAML, or a template: "jsonpath=…" or "go-template=…".
	Format   string
	Out, Err io.Writer
	// Terminal is that of Err, and OutTerminal that of Out. Nil means that there is none.
	Terminal, OutTerminal Terminal
	// Words changes the words of the text, nil for none.
	Words func(string) string
	// Kubeadm prints lines as kubeadm does, and Objects in its form; ToOut sends the
	// lines of phases to Out.
	Kubeadm, ToOut bool
}

// New returns the renderer of a format, or a fault if the format is unknown.
func New(o Options) (Renderer, error) {
	show := Visible
	if o.Words != nil {
		show = func(s string) string { return Visible(o.Words(s)) }
	}
	t := text{out: o.Out, raw: o.Err, visible: show, kubeadm: o.Kubeadm, terminal: o.Terminal, outTerminal: o.OutTerminal}
	t.err = wrapped{edited{o.Err, show}, o.Terminal}
	t.lines = t.err
	if o.ToOut {
		t.lines = wrapped{edited{o.Out, show}, o.OutTerminal}
	}
	switch o.Format {
	case Text, "":
		return &t, nil
	case JSON:
		return &jsonLines{out: o.Out}, nil
	case YAML:
		return &objectResult{text: &t, write: writeYAML, kubeadm: o.Kubeadm}, nil
	case kubeadmJSON:
		return &objectResult{text: &t, write: writeJSON, kubeadm: true}, nil
	}
	write, err := templateWriter(o.Format)
	if err != nil {
		return nil, err
	}
	return &objectResult{text: &t, write: write, kubeadm: true}, nil
}

// Terminal returns the width of the terminal in columns, 0 if the output is not
// a terminal.
type Terminal func() int
