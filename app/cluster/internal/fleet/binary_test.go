package fleet

import (
	"errors"
	"os"
	"runtime"
	"testing"

	"github.com/hactl/hactl/phases"
)

func TestOnlyHactlIsANodeBinary(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("it needs programs for Linux")
	}
	own, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := FindBinaries([]string{own}); err != nil {
		t.Errorf("a program of this module: %v", err)
	}
	_, err = FindBinaries([]string{"/bin/sh"})
	if fault, ok := errors.AsType[*phases.Fault](err); !ok || fault.Code() != phases.CodeUsage {
		t.Errorf("another program: %v", err)
	}
}
