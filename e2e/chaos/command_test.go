//go:build linux

package main

import "testing"

const failedRun = `{"type":"event","phase":"discovery","kind":"started"}
{"type":"error","what":"this node's clock is 1h0m0s ahead","why":"certificates","fix":["set the clock"],"code":3}
`

func TestParseOutput(t *testing.T) {
	o := parseOutput([]byte(failedRun))
	if o.failure == nil || o.failure.Code != 3 || o.failure.What == "" || len(o.failure.Fix) != 1 {
		t.Errorf("the failure is %+v", o.failure)
	}
	o = parseOutput([]byte(`{"type":"event"}` + "\n" + `{"type":"result","result":{"a":1}}` + "\n" + `{"type":"ev`))
	if string(o.result) != `{"a":1}` || o.failure != nil {
		t.Errorf("the result is %s, the failure %+v", o.result, o.failure)
	}
}

func TestExplained(t *testing.T) {
	helpful := parseOutput([]byte(failedRun)).failure
	for _, c := range []struct {
		name, reason string
		o            outcome
		ok           bool
	}{
		{"Well", "a success needs no explanation", outcome{code: 0}, true},
		{"Helpful", "the error has a cause and a fix", outcome{code: 3, failure: helpful}, true},
		{"NoFix", "the error has no fix", outcome{code: 3, failure: &failure{What: "x", Code: 3}}, false},
		{"Silent", "there is no error", outcome{code: 1}, false},
		{"Killed", "the exit code is not one of hactl's", outcome{code: killed, failure: helpful}, false},
		{"Panic", "a panic exits with code 2", outcome{code: 2, stderr: "panic: x"}, false},
		{"OtherCode", "the error names another exit code", outcome{code: 4, failure: helpful}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if err := c.o.explained(); (err == nil) != c.ok {
				t.Errorf("%s: %v", c.reason, err)
			}
		})
	}
}

func TestFailedWith(t *testing.T) {
	o := outcome{code: 3, failure: parseOutput([]byte(failedRun)).failure}
	for _, c := range []struct {
		name, reason string
		code         int
		word         string
		ok           bool
	}{
		{"Right", "case is ignored", 3, "CLOCK", true},
		{"OtherCode", "the exit code differs", 5, "clock", false},
		{"OtherWords", "the message does not contain the word", 3, "disk", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if err := o.failedWith(c.code, c.word); (err == nil) != c.ok {
				t.Errorf("%s: %v", c.reason, err)
			}
		})
	}
}
