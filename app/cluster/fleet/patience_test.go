package fleet

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// slowHost moves one byte after each pause, and ends after the last pause.
type slowHost struct {
	remote.Conn
	pauses []time.Duration
}

func (h slowHost) pace(ctx context.Context, move func()) error {
	for _, pause := range h.pauses {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pause):
			move()
		}
	}
	return nil
}

func (h slowHost) Put(ctx context.Context, f remote.File) error {
	return h.pace(ctx, func() { _, _ = f.Content.Read(make([]byte, 1)) })
}

func (h slowHost) Run(ctx context.Context, c remote.Command) (int, error) {
	return 0, h.pace(ctx, func() { _, _ = c.Stdout.Write([]byte{0}) })
}

func TestOnlyAStallEndsAnExchange(t *testing.T) {
	trickle := make([]time.Duration, 1000)
	for i := range trickle {
		trickle[i] = time.Minute
	}
	for name, c := range map[string]struct {
		command string // "" for an upload
		pauses  []time.Duration
		stalls  bool
	}{
		"SlowUpload":       {pauses: trickle},
		"StalledUpload":    {pauses: []time.Duration{time.Second, 2 * time.Minute}, stalls: true},
		"SlowDownload":     {command: "cat -- file", pauses: trickle},
		"StalledDownload":  {command: "cat -- file", pauses: []time.Duration{2 * time.Minute}, stalls: true},
		"QuietImagePull":   {command: nodeinfo.InstallPath + " join", pauses: []time.Duration{50 * time.Minute}},
		"StalledCommand":   {command: state.ProgramsDir + "/A join", pauses: []time.Duration{2 * time.Hour}, stalls: true},
		"LongDrain":        {command: nodeinfo.InstallPath + " node drain --drain-timeout 6h", pauses: []time.Duration{6 * time.Hour}},
		"LongWaitOfATool":  {command: "kubectl wait --timeout=1h", pauses: []time.Duration{time.Hour}},
		"StalledOtherTool": {command: "rm -f file", pauses: []time.Duration{time.Hour}, stalls: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			conn := Patient(slowHost{pauses: c.pauses})
			var err error
			if c.command == "" {
				err = conn.Put(t.Context(), remote.File{Content: strings.NewReader(strings.Repeat("x", len(c.pauses)))})
			} else {
				_, err = conn.Run(t.Context(), remote.Command{Argv: strings.Fields(c.command), Stdout: io.Discard})
			}
			if errors.Is(err, remote.ErrSilent) != c.stalls {
				t.Errorf("%s: got %v", name, err)
			}
		})
	}
}
