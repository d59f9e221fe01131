package cri_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
)

// The client runs the same suite, over the wire.
func TestClient(t *testing.T) {
	testRuntime(t, func(t *testing.T) fixture {
		m := critest.NewMemory()
		f := filled(m)
		f.Runtime = cri.DialTo(t, m)
		return f
	})
}

// A client that was made before the runtime started works once it has.
func TestClientConnectsAgain(t *testing.T) {
	m := critest.NewMemory()
	dir, err := os.MkdirTemp("", "cri")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	link := filepath.Join(dir, "cri.sock")
	c := cri.Dial(link)
	t.Cleanup(func() { c.Close() })
	if _, err := c.Status(t.Context()); !errors.Is(err, cri.ErrNoSocket) {
		t.Fatalf("Status() = %v, want ErrNoSocket", err)
	}
	if err := os.Symlink(cri.Serve(t, m), link); err != nil {
		t.Fatal(err)
	}
	deadline := time.Now().Add(10 * time.Second)
	for {
		_, err := c.Status(t.Context())
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("Status() after the start: %v", err)
		}
		<-time.After(20 * time.Millisecond)
	}
}

func TestStatusTellsTheCgroupDriver(t *testing.T) {
	for _, want := range []string{"systemd", "cgroupfs", ""} {
		m := critest.NewMemory()
		m.SetStatus(cri.Status{Runtime: cri.Condition{Met: true}, CgroupDriver: want})
		got, err := cri.DialTo(t, m).Status(t.Context())
		if err != nil || got.CgroupDriver != want {
			t.Errorf("Status() = %+v, %v, want the cgroup driver %q", got, err, want)
		}
	}
}
