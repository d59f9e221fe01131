package fleet

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/shell"
	"github.com/hactl/hactl/internal/workflow"
)

// Limits of what a host may answer to one command.
const (
	MaxAnswer    = 16 << 20 // bytes
	maxErrorText = 4096     // bytes of a warning, and of each part of an error
	maxFixes     = 10
)

var errTooLarge = errors.New("the answer is larger than the limit")

// line is a line of hactl's JSON output (docs/json.md).
type line struct {
	Type, Phase, Reason string
	// Code is a name in an event, and a number in an error.
	Code      json.RawMessage
	Kind      workflow.Kind
	Seconds   float64
	Result    json.RawMessage
	What, Why string
	Fix       faults.Fixes
}

// output collects what a command prints, and decodes hactl's lines as they arrive.
type output struct {
	isJSON   bool
	events   func(Event)
	overflow func(error)
	origin   advice.Origin
	limit    int // zero means MaxAnswer

	size    int
	pending []byte
	result  json.RawMessage
	failure line
	stderr  remote.Tail
}

func (o *output) Write(p []byte) (int, error) {
	o.size += len(p)
	if err := o.checkSize(); err != nil {
		o.overflow(err)
		return 0, err
	}
	for part := range bytes.Lines(p) {
		o.pending = append(o.pending, part...)
		if o.isJSON && part[len(part)-1] == '\n' {
			o.decode(o.pending)
			o.pending = o.pending[:0]
		}
	}
	return len(p), nil
}

func (o *output) checkSize() error {
	if limit := cmp.Or(o.limit, MaxAnswer); o.size > limit {
		return fmt.Errorf("%w of %d MiB", errTooLarge, limit>>20)
	}
	return nil
}

// decode ignores other text. If that replaces the result, outcome reports it.
func (o *output) decode(text []byte) {
	var l line
	switch {
	case json.Unmarshal(text, &l) != nil:
	case l.Type == "result":
		o.result = l.Result
	case l.Type == "error" && l.Fix.ReadActions(text) == nil:
		o.failure = l
	case l.Type == "event" && l.Phase != "" && o.events != nil:
		var code string
		_ = json.Unmarshal(l.Code, &code) // most events have none
		if l.Kind == workflow.Warning {
			l.Reason = advice.WithFields(clip(l.Reason))
		}
		o.events(Event{
			Kind: l.Kind, Phase: textfile.Foreign(l.Phase), Reason: clip(l.Reason), Code: textfile.Foreign(code),
			Elapsed: time.Duration(l.Seconds * float64(time.Second)),
		})
	}
}

func (o *output) outcome(argv []string, status int) ([]byte, error) {
	data, hasResult := o.pending, o.result != nil && o.failure.Type == ""
	if o.isJSON {
		data = o.result
	}
	switch {
	case o.checkSize() != nil:
		return nil, o.checkSize()
	case status == 0 && o.isJSON && !hasResult:
		return nil, errors.New(shell.Quote(argv...) + " ended without a result")
	case status == 0:
		return data, nil
	}
	return data, &ExitError{Fault: o.fault(argv, status), Status: status, Reason: o.failure.Reason, HasResult: hasResult}
}

func (o *output) fault(argv []string, status int) *faults.Fault {
	f := &faults.Fault{What: fmt.Sprintf("%s ended with exit code %d", shell.Quote(argv...), status)}
	why := o.stderr.String()
	if e := o.failure; e.Type == "error" {
		f.What, why = clip(e.What), clip(e.Why)
		if code := faults.Code(status); code <= faults.CodeUnsafe {
			f.Exit = code
		}
		f.Fixes = e.Fix
	}
	if o.failure.Type == "" && o.result != nil {
		causes, fixes := causesIn(o.result)
		why = cmp.Or(clip(strings.Join(causes, "\n")), why)
		f.With(fixes...)
	}
	f.Fixes = o.origin.Quoted(f.Fixes[:min(len(f.Fixes), maxFixes)])
	if why != "" {
		f.Why = errors.New(why)
	}
	return f
}

func clip(text string) string {
	if len(text) > maxErrorText {
		return strings.ToValidUTF8(text[:maxErrorText], "") + "…"
	}
	return text
}
