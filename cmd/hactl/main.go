// Command hactl sets up and maintains highly available Kubernetes control
// planes.
package main

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/cmd"
	"github.com/hactl/hactl/cmd/cli"
	_ "github.com/hactl/hactl/cmd/hactl/internal/look" // it works before main
)

func main() {
	completePath()
	os.Exit(cmd.Execute(untilSignal(), cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}, os.Args))
}

// completePath lets root find the programs of a node. RHEL's sudo leaves /usr/local/bin out of PATH, and
// cron the directories sbin. They come last, so that they hide nothing.
func completePath() {
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		return
	}
	dirs := filepath.SplitList(os.Getenv("PATH"))
	for _, dir := range []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"} {
		if !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	_ = os.Setenv("PATH", strings.Join(dirs, ":")) // the name and the value are valid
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
