package fuzztest

import (
	"fmt"
	"testing"
)

// failing is a test that notes why it failed and goes on.
type failing struct {
	testing.TB
	why string
}

func (f *failing) Errorf(format string, args ...any) { f.why = fmt.Sprintf(format, args...) }

var kept []byte

func TestWithin(t *testing.T) {
	for size, fails := range map[int]bool{Memory / 2: false, Memory + Memory/8: true} {
		f := &failing{TB: t}
		Within(f, func() { kept = make([]byte, size) })
		kept = nil
		if (f.why != "") != fails {
			t.Errorf("%d bytes: %q", size, f.why)
		}
	}
}
