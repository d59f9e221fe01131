package execute

import (
	"context"
	"io"

	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/remote"
)

func (x *executor) load(ctx context.Context, h *fleet.Host, parts []step.Part) error {
	for _, p := range parts {
		sum, err := p.SHA256()
		if err != nil {
			return err
		}
		x.progress(h.Name, "sending "+p.Path)
		content, w := io.Pipe()
		go func() { w.CloseWithError(p.Write(w)) }()
		err = h.Put(ctx, remote.File{Path: p.Path, Mode: 0o600, Content: content, SHA256: sum})
		_ = content.Close() // ends the writer
		if err != nil {
			return err
		}
	}
	return nil
}
