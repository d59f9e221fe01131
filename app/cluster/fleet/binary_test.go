package fleet

import (
	"errors"
	"os"
	"runtime"
	"testing"

	"github.com/hactl/hactl/internal/faults"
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
	if fault, ok := errors.AsType[*faults.Fault](err); !ok || fault.Code() != faults.CodeUsage {
		t.Errorf("another program: %v", err)
	}
}

func TestBuildBesideTheProgramIsFound(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("it needs programs for Linux")
	}
	own, err := os.Executable()
	dir := t.TempDir()
	if err := errors.Join(err, os.Symlink(own, dir+"/hactl-linux-"+runtime.GOARCH)); err != nil {
		t.Fatal(err)
	}
	find := Binaries{}.orIn(dir)
	if binary, err := find(runtime.GOARCH); err != nil || binary.Open == nil {
		t.Errorf("the build beside it: %v", err)
	}
	if _, err := find("riscv64"); err == nil {
		t.Error("another architecture is found")
	}
}
