//go:build linux

// Command lab runs labs: real Kubernetes nodes on this machine, for hactl's end-to-end
// tests and for trying things out.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"github.com/hactl/hactl/e2e/build"
)

func main() {
	syscall.Umask(0o022) // sudo passes on a stricter one, which would close the nodes' files to their services
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := newCommand().ExecuteContext(ctx)
	if err == nil {
		return
	}
	// The command on the node has printed its error; pass its exit code on. The
	// error of a build wraps such an error, and nothing has printed it.
	if exit, ok := err.(*exec.ExitError); ok && exit.ExitCode() > 0 {
		os.Exit(exit.ExitCode())
	}
	fmt.Fprintln(os.Stderr, "lab:", err)
	if errors.Is(err, build.ErrHost) {
		os.Exit(2)
	}
	os.Exit(1)
}
