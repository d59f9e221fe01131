package rotation

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// Progress returns where r stands and what is next.
func (s Store) Progress(ctx context.Context, r *Record) (nodeinfo.Rotation, error) {
	p := nodeinfo.Rotation{Kind: string(r.Kind), Finished: r.Stage == ""}
	if p.Finished {
		return p, nil
	}
	p.Stage, p.Stages, p.Command = r.Stage, r.Stages, r.Command
	pending, err := s.Pending(ctx, r)
	if err != nil || r.Paused {
		return p, err
	}
	if p.Next = slices.Concat(pending, r.Others); len(pending) > 0 {
		return p, nil
	}
	nodes, err := s.controlPlanes(ctx)
	if len(nodes) > 0 { // only a control plane can check the stage and end it
		p.Next = append(p.Next, nodes[0].Name)
	}
	return p, err
}

// Current returns the progress of the rotation that is under way, nil if there is none.
func (s Store) Current(ctx context.Context) (*nodeinfo.Rotation, error) {
	r, err := s.Read(ctx)
	if err != nil || r == nil {
		return nil, err
	}
	p, err := s.Progress(ctx, r)
	return &p, err
}

// Describe returns two sentences for people: the stage, and the next command. The second
// is empty if the rotation is finished.
func Describe(p nodeinfo.Rotation) (stage, next string) {
	title := Kind(p.Kind).title()
	if p.Finished {
		return "The " + title + " is finished.", ""
	}
	where := "a control plane"
	if len(p.Next) > 0 {
		where = textfile.Foreign(report.Names(p.Next, report.Most))
	}
	return fmt.Sprintf("The %s is in stage %q (%d of %d).", title, p.Stage, slices.Index(p.Stages, p.Stage)+1, len(p.Stages)),
		"Next, on " + where + ": " + commandLine(p.Command)
}

func (k Kind) title() string {
	if k == Encryption {
		return "change of encryption at rest"
	}
	return "CA rotation"
}

func commandLine(args []string) string { return textfile.Foreign("hactl " + strings.Join(args, " ")) }
