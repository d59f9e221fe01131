package cluster

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/faults"
)

func needsYes() error {
	return cli.Usage("the plan needs a confirmation, and hactl cannot ask for it", "to accept it: --yes")
}

// confirm shows a plan, and returns an error unless the user accepts it.
func (f *flags) confirm(ctx context.Context, s cli.Streams, r render.Renderer, plan *cluster.Result) error {
	var text strings.Builder
	err := plan.Text(&text)
	r.Ask(text.String() + "\n")
	accepted := f.yes
	switch {
	case accepted || err != nil:
	case f.byName:
		r.Ask(fmt.Sprintf("This destroys the cluster and its data. Type its name, %s: ", f.Spec.Cluster.Name))
		accepted, err = typed(ctx, s, f.Spec.Cluster.Name)
	default:
		r.Ask("Run these steps? [y/N] ")
		accepted, err = cli.Confirmed(ctx, s, needsYes())
	}
	if err == nil && !accepted {
		return notConfirmed()
	}
	return err
}

func notConfirmed() error { return faults.CodeFailed.Fault("not confirmed; nothing was changed", nil) }

func confirmDowngrade(ctx context.Context, s cli.Streams, r render.Renderer) error {
	r.Ask("This is a downgrade. Is the lower version what you want? [y/N] ")
	unanswered := faults.CodeUnsafe.Fault("the downgrade needs a separate confirmation", nil, "if this is intentional: --allow-downgrade")
	return confirmAgain(ctx, s, unanswered)
}

func confirmDataLoss(ctx context.Context, s cli.Streams, r render.Renderer) error {
	r.Ask("This removes the only copy of a volume. Can the cluster do without its data? [y/N] ")
	unanswered := faults.CodeUnsafe.Fault("the loss of a volume needs a separate confirmation", nil, "if this is intentional: --allow-data-loss")
	return confirmAgain(ctx, s, unanswered)
}

func confirmTakeover(ctx context.Context, s cli.Streams, r render.Renderer) error {
	r.Ask("This is a takeover. Shall the file replace what another tool has installed? [y/N] ")
	unanswered := faults.CodeUnsafe.Fault("the takeover needs a separate confirmation", nil,
		"if this is intentional: --take-over", "to run only the other steps: --yes")
	return confirmAgain(ctx, s, unanswered)
}

// confirmAgain reads the answer to a question that follows that for the plan.
func confirmAgain(ctx context.Context, s cli.Streams, unanswered error) error {
	accepted, err := cli.Confirmed(ctx, s, unanswered)
	if err == nil && !accepted {
		return notConfirmed()
	}
	return err
}

// oneByOne keeps the reader of one answer from consuming the next, as it would from a file or a pipe.
func oneByOne(in io.Reader) io.Reader {
	if f, ok := in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return in
	}
	return bytewise{in}
}

type bytewise struct{ in io.Reader }

func (b bytewise) Read(p []byte) (int, error) { return b.in.Read(p[:min(len(p), 1)]) }

// typed reports whether the next line of input is the word.
func typed(ctx context.Context, s cli.Streams, word string) (bool, error) {
	lines, scanned := bufio.NewScanner(s.In), make(chan bool, 1)
	go func() { scanned <- lines.Scan() }()
	select {
	case <-ctx.Done():
		return false, context.Cause(ctx)
	case ok := <-scanned:
		if !ok {
			return false, needsYes()
		}
		return strings.TrimSpace(lines.Text()) == word, nil
	}
}
