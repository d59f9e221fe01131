package cmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/hactl/hactl/cmd/cli"
)

// TestMain makes this test program hactl itself, also under the name kubeadm, when a script calls it, with
// the settings file at $SETTINGS and the lock file at $LOCK.
func TestMain(m *testing.M) {
	program := func() {
		streams := cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}
		os.Exit(execute(context.Background(), streams, os.Getenv("SETTINGS"), os.Getenv("LOCK"), os.Args[0], os.Args[1:]))
	}
	testscript.Main(m, map[string]func(){"hactl": program, "kubeadm": program})
}

// TestScripts runs one file for each behaviour of the command line. None of
// them gets as far as the machine: what they give is refused before that, or
// needs nothing of it.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script",
		Setup: func(e *testscript.Env) error {
			e.Setenv("SETTINGS", e.WorkDir+"/settings.yaml")
			e.Setenv("LOCK", e.WorkDir+"/hactl.lock") // the scripts run side by side
			e.Setenv("GORACE", "atexit_sleep_ms=0")   // else each good end takes a second
			// Should one get through, it must not make this machine a node.
			e.Setenv("HACTL_DRY_RUN", "true")
			return nil
		},
		Condition: func(name string) (bool, error) {
			if name != "root" {
				return false, fmt.Errorf("unknown condition %q", name)
			}
			return os.Geteuid() == 0, nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"code": code},
	})
}

// code runs hactl and wants an exit code: "code 2 hactl init …".
func code(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: code NUMBER PROGRAM ARGUMENT…")
	}
	got := "0"
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		var exit *exec.ExitError
		if !errors.As(err, &exit) {
			ts.Fatalf("%v", err)
		}
		got = strconv.Itoa(exit.ExitCode())
	}
	if got != args[0] {
		ts.Fatalf("exit code %s, want %s", got, args[0])
	}
}
