package disk

import (
	"testing"

	"github.com/hactl/hactl/phases/port/host/hosttest"
)

func TestNeedsOfOneDiskAddUp(t *testing.T) {
	h := hosttest.NewMemory()
	sources := map[string]string{"/scratch": "/dev/a", "/bound": "/dev/a", "/other disk": "/dev/b"}
	for dir := range sources {
		if err := h.Mkdir(t.Context(), dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	h.Handle("df", func(argv []string) ([]byte, error) {
		dir := argv[len(argv)-1]
		return []byte(sources[dir] + " 1000 850 150 85% " + dir + "\n"), nil
	})
	for _, c := range []struct {
		dir   string
		spare int64
		fits  bool
	}{{"/bound/new", 0, false}, {"/other disk", 0, true}, {"/other disk", 10, false}} {
		err := CheckSpace(t.Context(), h, "a snapshot", c.spare, Need{"/scratch", 100 << 10}, Need{c.dir, 100 << 10})
		if (err == nil) != c.fits {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
