package fleet

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestOutput(t *testing.T) {
	const (
		event   = `{"type":"event","phase":"certs","kind":"started"}` + "\n"
		result  = `{"type":"result","result":{"a":1}}` + "\n"
		refusal = `{"type":"error","what":"refused","why":"busy","reason":"busy"}` + "\n"
	)
	for name, c := range map[string]struct {
		text   string
		status int
		want   string // events, result, error, reason, and whether the result counts
	}{
		"Success": {event + "noise\n" + result, 0, `1|{"a":1}|<nil>||false`},
		"Verdict": {result, 1, `0|{"a":1}|hactl ended with exit code 1||true`},
		"Problem": {`{"type":"result","result":{"problem":"no key"}}` + "\n", 1, `0|{"problem":"no key"}|hactl ended with exit code 1: no key||true`},
		"Findings": {
			`{"type":"result","result":{"problems":[{"what":"a","why":"b"}]}}` + "\n", 1,
			`0|{"problems":[{"what":"a","why":"b"}]}|hactl ended with exit code 1: a: b||true`,
		},
		"Error":    {result + refusal, 5, `0|{"a":1}|refused: busy|busy|false`},
		"CutShort": {event + result[:20], 0, `1||hactl ended without a result||false`},
	} {
		events := 0
		o := &output{isJSON: true, events: func(Event) { events++ }}
		if _, err := io.Copy(o, iotest.OneByteReader(strings.NewReader(c.text))); err != nil {
			t.Fatal(err)
		}
		data, err := o.outcome([]string{"hactl"}, c.status)
		if got := fmt.Sprintf("%d|%s|%v|%s|%v", events, data, err, Exit(err).Reason, Exit(err).HasResult); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestEndlessAnswerIsAbandoned(t *testing.T) {
	var cause error
	o := &output{isJSON: true, overflow: func(err error) { cause = err }}
	for chunk := make([]byte, 1<<20); cause == nil && len(o.pending) <= MaxAnswer; {
		_, _ = o.Write(chunk)
	}
	if _, err := o.outcome(nil, 0); !errors.Is(err, errTooLarge) || cause == nil {
		t.Errorf("kept %d bytes: %v", len(o.pending), err)
	}
}
