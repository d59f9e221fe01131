package snapshot

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/hactl/hactl/internal/workflow"
)

// chunk is how many bytes of a database are passed on at once.
const chunk = 512 << 10

// pipelined passes what produce writes to w in another goroutine, so that hashing, encryption
// and the disk overlap.
func pipelined(w io.Writer, produce func(io.Writer) error) error {
	out, in := io.Pipe()
	written := make(chan error)
	go func() {
		// The wrapper hides a ReadFrom, which would ignore the buffer.
		_, err := io.CopyBuffer(struct{ io.Writer }{w}, out, make([]byte, chunk))
		out.CloseWithError(err)
		written <- err
	}()
	buffer := bufio.NewWriterSize(in, chunk)
	err := produce(buffer)
	if err == nil {
		err = buffer.Flush()
	}
	_ = in.Close() // it cannot fail
	return cmp.Or(<-written, err)
}

// meter is a writer that reports its progress, and fails once the context has ended.
type meter struct {
	ctx        context.Context
	w          io.Writer
	verb       string
	done, size int64
	shown      time.Time
}

// metered returns a meter for about size bytes.
func metered(ctx context.Context, w io.Writer, verb string, size int64) *meter {
	return &meter{ctx: ctx, w: w, verb: verb, size: size, shown: time.Now()}
}

func (m *meter) Write(p []byte) (int, error) {
	if m.ctx.Err() != nil {
		return 0, context.Cause(m.ctx)
	}
	if m.done += int64(len(p)); time.Since(m.shown) >= time.Second {
		m.shown = time.Now()
		workflow.Report(m.ctx, fmt.Sprintf("%s %d of %d MiB", m.verb, m.done>>20, max(m.done, m.size)>>20))
	}
	return m.w.Write(p)
}
