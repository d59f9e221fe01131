// Package report is what results are made of: lines of text, and what a dry
// run would have changed.
package report

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

// Printer writes lines until one cannot be written.
type Printer struct {
	w io.Writer
	// Err is the error of the line that could not be written.
	Err error
}

// To returns a Printer that writes to w.
func To(w io.Writer) *Printer { return &Printer{w: w} }

// Line writes one line. A line break in it, such as in text from outside, continues
// the line further to the right than any line of hactl's begins.
func (p *Printer) Line(format string, args ...any) {
	if p.Err == nil {
		line := strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "\n         ")
		_, p.Err = fmt.Fprintln(p.w, line)
	}
}

// Verbatim is Line for a line of a file, a log or a diff, which is not broken to fit a terminal.
func (p *Printer) Verbatim(format string, args ...any) {
	whole := Printer{w: Unwrapped(p.w), Err: p.Err}
	whole.Line(format, args...)
	p.Err = whole.Err
}

// Wrapping is a writer that breaks long lines to fit a terminal.
type Wrapping interface {
	// Unwrapped returns a writer to the same place that keeps each line whole.
	Unwrapped() io.Writer
}

// Unwrapped returns a writer to w that keeps each line whole.
func Unwrapped(w io.Writer) io.Writer {
	if wrapping, is := w.(Wrapping); is {
		return wrapping.Unwrapped()
	}
	return w
}

// Table writes an aligned table.
func (p *Printer) Table(header string, fill func(row func(cells ...string))) {
	if p.Err != nil {
		return
	}
	var b strings.Builder
	t := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, header)
	oneLine := strings.NewReplacer("\n", " ", "\t", " ") // names can come from outside
	fill(func(cells ...string) {
		for i := range cells {
			cells[i] = oneLine.Replace(cells[i])
		}
		fmt.Fprintln(t, strings.Join(cells, "\t"))
	})
	p.Err = t.Flush()
	for line := range strings.Lines(b.String()) {
		p.Line("%s", strings.TrimRight(line, " \n"))
	}
}

// Most is how many nodes a text names of a large cluster. JSON has all of them.
const Most = 20

// Names lists names for people, of a long list only the first ones and how many follow.
func Names(names []string, most int) string {
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// Size returns a number of bytes for people, in powers of 1000.
func Size(n int64) string {
	switch {
	case n >= 1e9:
		return fmt.Sprintf("%.1f GB", float64(n)/1e9)
	case n >= 1e6:
		return fmt.Sprintf("%.1f MB", float64(n)/1e6)
	}
	return fmt.Sprintf("%.0f kB", float64(n)/1e3)
}
