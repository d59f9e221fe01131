package pki

import (
	"context"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// converting extends a phase so that it rewrites the named files as plain PEM if they
// have a byte order mark or are UTF-16. hactl reads those, but the components do not.
func converting(p workflow.Phase[Task], names ...string) workflow.Phase[Task] {
	observe, apply := p.Observe, p.Apply
	p.Observe = func(ctx context.Context, t *Task) (workflow.State, error) {
		state, err := observe(ctx, t)
		if err != nil || state != workflow.Done {
			return state, err
		}
		pending, err := t.conversions(ctx, names)
		return workflow.DoneIf(len(pending) == 0, err)
	}
	p.Apply = func(ctx context.Context, t *Task) error {
		if err := apply(ctx, t); err != nil {
			return err
		}
		return t.convert(ctx, names...)
	}
	return p
}

// conversions returns the plain content of each named file that has another encoding.
func (t *Task) conversions(ctx context.Context, names []string) ([]host.Content, error) {
	var list []host.Content
	for _, name := range names {
		data, err := t.read(ctx, name)
		if err != nil {
			return nil, err
		}
		if textfile.CheckEncoding(data) != nil {
			list = append(list, host.Content{Path: t.path(name), Data: textfile.Decode(data)})
		}
	}
	return list, nil
}

func (t *Task) convert(ctx context.Context, names ...string) error {
	list, err := t.conversions(ctx, names)
	if err != nil {
		return err
	}
	for _, c := range list {
		if err := t.Host.ReplaceFiles(ctx, c); err != nil {
			return faults.CodeFailed.Fault("cannot convert "+c.Path+" to plain PEM", err, textfile.ConvertFix(c.Path))
		}
		workflow.Warn(ctx, c.Path+" is converted to plain PEM: Kubernetes cannot read UTF-16 or a byte order mark")
	}
	return nil
}
