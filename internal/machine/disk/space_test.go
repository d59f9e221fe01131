package disk

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/port/host/hosttest"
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
		err := CheckSpace(t.Context(), h, "a snapshot", c.spare, Need{Dir: "/scratch", Bytes: 100 << 10}, Need{Dir: c.dir, Bytes: 100 << 10})
		if (err == nil) != c.fits {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestShortageNamesTheSpareSpace(t *testing.T) {
	h := hosttest.NewMemory()
	h.Handle("df", func([]string) ([]byte, error) {
		return []byte("/dev/a 250000000 245000000 5000000 98% /\n"), nil
	})
	err := CheckSpace(t.Context(), h, "a snapshot", 10, Need{Dir: "/", Bytes: 200e6})
	const want = "5.1 GB are free, 25.8 GB are needed, of which 25.6 GB must stay free"
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
