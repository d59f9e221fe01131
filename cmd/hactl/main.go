// Command hactl sets up and maintains highly available Kubernetes control
// planes.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/cmd"
	"github.com/hactl/hactl/cmd/cli"
	_ "github.com/hactl/hactl/cmd/hactl/internal/look" // it works before main
)

func main() {
	os.Exit(cmd.Execute(untilSignal(), cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}, os.Args))
}

// untilSignal returns a context that the first signal to end cancels: what others
// can see is then rolled back. A second signal ends the process at once.
func untilSignal() context.Context {
	ctx, cancel := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	// The terminal or the SSH session is gone. nohup has the signal ignored.
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	// Nobody reads the output any more: writes fail instead, and the run continues.
	// The signal is caught, because an ignored one is ignored by all children too.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	go func() {
		<-signals
		cancel(app.ErrInterrupted)
		<-signals
		os.Exit(130)
	}()
	return ctx
}
