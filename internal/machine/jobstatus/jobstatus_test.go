package jobstatus_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/machine/jobstatus"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// outside sees the files of process 7 below its root.
type outside struct{ *hosttest.Memory }

func (o outside) ReadHead(ctx context.Context, file string, most int) ([]byte, error) {
	return o.Memory.ReadHead(ctx, strings.TrimPrefix(file, "/proc/7/root"), most)
}

func TestOnlyALastingFailureCounts(t *testing.T) {
	const unit, asService = "hactl-lb-sync.service", "0::/system.slice/hactl-lb-sync.service\n"
	for name, c := range map[string]struct {
		groups string
		// attempts are 30 s apart; x is one that fails.
		attempts string
		counts   bool
	}{
		"Lasting":   {asService, ".xxx", true},
		"Short":     {asService, "xx", false},
		"Recovered": {asService, "xxxx.", false},
		"Again":     {asService, "xxx.xx", false},
		"InAShell":  {"0::/user.slice/session-1.scope\n", "xxxx", false},
	} {
		h, now := hosttest.NewMemory(), time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
		h.Handle("systemctl", func([]string) ([]byte, error) { return []byte("7\n"), nil })
		if err := h.WriteFile(t.Context(), "/proc/self/cgroup", []byte(c.groups), 0o444); err != nil {
			t.Fatal(err)
		}
		ctx := jobstatus.Track(t.Context(), h, unit, func() time.Time { return now })
		for _, attempt := range c.attempts {
			now = now.Add(30 * time.Second)
			if attempt == 'x' {
				jobstatus.Note(ctx, errors.New("refused"+strings.Repeat("\x00", 1<<20)))
			} else {
				jobstatus.Note(ctx, nil)
			}
		}
		f := jobstatus.Read(t.Context(), outside{h}, unit)
		if counts := f != nil; counts != c.counts || counts && !strings.HasPrefix(f.Error, "refused") {
			t.Errorf("%s: got %+v", name, f)
		}
	}
}
