package preflight

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/cri"
)

func TestPullFailures(t *testing.T) {
	for answer, c := range map[string]struct {
		attempts int
		fix      string
	}{
		"read: connection reset by peer":                  {5, "curl"},
		"dial tcp 192.0.2.1:443: i/o timeout":             {2, "HTTPS_PROXY"},
		"net/http: TLS handshake timeout":                 {2, "HTTPS_PROXY"},
		"authorization failed: no basic auth credentials": {1, "--username"},
		"unexpected status: 403 Forbidden":                {1, "--registry-mirror"},
		"unexpected status: 429 Too Many Requests":        {12, "later"},
		"x509: certificate signed by unknown authority":   {1, "certs.d/mirror:5000/"},
		"mirror:5000/pause:3: not found":                  {1, "--kubernetes-version"},
		"write: no space left on device":                  {1, "free space"},
		"destination policy: Head: dial tcp: blocked":     {1, "enforce_destination_policy"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, attempts, cause := healthy(t), 0, errors.New(answer)
			n.runtime.OnPull(func(context.Context, string) error { attempts++; return cause })
			var f *faults.Fault
			if err := n.pull(t.Context(), "mirror:5000/pause:3", make(chan struct{}, 1)); !errors.As(err, &f) || !errors.Is(err, cause) {
				t.Fatalf("%s: got %v", answer, err)
			}
			if attempts != c.attempts || !strings.Contains(strings.Join(f.Fixes.Texts(), "\n"), c.fix) {
				t.Errorf("%s: %d attempts and %q, want %+v", answer, attempts, f.Fixes.Texts(), c)
			}
		})
	}
}

func TestThrottledPullsGoOnOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := healthy(t)
		var running, attempts atomic.Int32
		n.runtime.OnPull(func(context.Context, string) error {
			attempts.Add(1)
			running.Add(1)
			time.Sleep(time.Second)
			isAlone := running.Load() == 1
			time.Sleep(time.Second)
			running.Add(-1)
			if !isAlone {
				return errors.New("429 Too Many Requests")
			}
			return nil
		})
		if err := n.pullAll(t.Context(), []string{"r.example/a", "r.example/b", "r.example/c"}); err != nil || attempts.Load() != 6 {
			t.Errorf("got %v after %d attempts, want two for each image", err, attempts.Load())
		}
	})
}

func TestOtherSandboxImage(t *testing.T) {
	for image, want := range map[string]int{"": 0, "r.example/pause:3.10": 0, "present": 0, "absent": 1} {
		n := healthy(t)
		n.Images = []string{"r.example/pause:3.10"}
		n.runtime.SetImages("present")
		n.runtime.SetStatus(cri.Status{Runtime: cri.Condition{Met: true}, CgroupDriver: "systemd", SandboxImage: image})
		if _, warnings, _ := n.run(); len(warnings) != want {
			t.Errorf("%q: warnings %q, want %d", image, warnings, want)
		}
	}
}
