package check

import (
	"context"
	"errors"
	"path"

	"github.com/hactl/hactl/internal/port/cri"
)

// commandRunner is a runtime that runs commands in containers, as cri.Client does.
type commandRunner interface {
	Command(ctx context.Context, container string) ([]string, error)
	Exec(ctx context.Context, container string, command ...string) error
}

// failedExec returns a broken path if the runtime cannot run a command in this node's test pod. The path Kubelet
// ends before that. A runtime can start pods and still fail here, as when /tmp is full.
func (p *prober) failedExec(ctx context.Context) []Path {
	runner, can := p.Runtime.(commandRunner)
	own := p.Setup.podOn(p.Node)
	if !can || own == nil {
		return nil
	}
	try := func(ctx context.Context) error {
		container, err := p.container(ctx, own.Pod)
		if err != nil {
			return nil // entering the pod fails, too
		}
		command, _ := runner.Command(ctx, container)
		if len(command) != 1 || path.Base(command[0]) != "pause" { // no command of another image is known to be harmless
			return nil
		}
		err = runner.Exec(ctx, container, command[0], "-v")
		isSlow := ctx.Err() != nil || errors.Is(err, cri.ErrNoAnswer)
		if err == nil || isSlow {
			return nil
		}
		return errors.New(afterColon(lastCause(err.Error()), `": `)) // without the ID of the attempt
	}
	return inState(tryAll(ctx, 0, []attempt{{Path{Kind: Exec, From: p.Node}, try}}), Broken)
}
