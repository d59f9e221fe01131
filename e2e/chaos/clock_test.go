//go:build linux

package main

import (
	"go/parser"
	"go/token"
	"runtime"
	"strings"
	"testing"
)

func TestWithOffset(t *testing.T) {
	got, err := withOffset([]byte("package time\n\nimport (\n\t\"unsafe\"\n)\n\nfunc f() {\n\t" + reading + "\n}\n"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := parser.ParseFile(token.NewFileSet(), "time.go", got, 0); err != nil || !strings.Contains(string(got), reading+"; sec += offClock\n") {
		t.Errorf("%v in\n%s", err, got)
	}
	if _, err := withOffset([]byte("package time // " + runtime.Version())); err == nil {
		t.Error("a source that does not read the clock was changed")
	}
}

// TestTheClockOfThisGo checks the source of the Go version that runs the test.
func TestTheClockOfThisGo(t *testing.T) {
	_, text, err := timeSource(t.Context())
	if err != nil {
		t.Skip("the source of Go is not installed:", err)
	}
	if _, err := withOffset(text); err != nil {
		t.Error(err)
	}
}
