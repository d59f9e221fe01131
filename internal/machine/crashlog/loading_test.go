package crashlog

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/port/host"
)

func TestLoading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := host.NewMemory()
		l := NewLoading(files, "/data")
		for _, step := range []struct {
			reason       string
			stored, read int // MiB
			advances     bool
		}{
			{"a small database", 17, 50, false},
			{"data arrives", 32, 1, true},
			{"more arrives", 40, 1, true},
			{"the transfer starts over", 32, 1, false},
			{"it is where it was", 40, 1, false},
			{"etcd reads it", 40, 30, true},
			{"etcd is idle", 40, 31, false},
			{"etcd reads it again", 40, 160, true},
			{"etcd grows without end", 40, 900, false},
		} {
			time.Sleep(time.Minute)
			for file, data := range map[string][]byte{
				"/data/member/snap/tmp1": make([]byte, step.stored<<20),
				"/proc/7/comm":           []byte("etcd\n"),
				"/proc/7/status":         fmt.Appendf(nil, "Name:\tetcd\nVmHWM:\t  %d kB\n", step.read<<10),
			} {
				if err := files.WriteFile(t.Context(), file, data, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if text := l.Progress(t.Context()); l.Active() != step.advances {
				t.Errorf("%s: active is %t at %q", step.reason, l.Active(), text)
			}
		}
	})
}
