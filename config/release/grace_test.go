package release

import (
	"testing"
	"time"
)

func TestNodeGracePeriod(t *testing.T) {
	for version, want := range map[string]time.Duration{"v1.30.0": 40, "v1.31.14": 40, "v1.32.0": 50, "stable-1": 50, "": 50} {
		if got := NodeGracePeriod(version); got != want*time.Second {
			t.Errorf("%q: %s", version, got)
		}
	}
}
