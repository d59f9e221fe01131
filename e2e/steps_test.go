//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// prerequisite runs a subtest on which the later ones build, and ends the test if it fails.
// After a plain t.Run, the test goes on, so that one failure does not hide others.
func prerequisite(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	if !t.Run(name, test) {
		t.Fatalf("the subtests after %s depend on it, and were not run", name)
	}
}

// waitHealthy waits until nothing in the cluster needs attention.
func waitHealthy(t *testing.T, cp *nodes.Node) {
	t.Helper()
	eventually(t, time.Minute, "a healthy cluster", func() (bool, string) {
		o := hactl(t, cp, "status")
		return o.code == 0, o.stdout + o.stderr
	})
}

// shardPart returns the numbers in HACTL_PART=1/2, which splits a long test over shards.
func shardPart(t *testing.T) (part, parts int) {
	t.Helper()
	text := os.Getenv("HACTL_PART")
	if text == "" {
		return 1, 1
	}
	if _, err := fmt.Sscanf(text, "%d/%d", &part, &parts); err != nil || part < 1 || part > parts {
		t.Fatalf("HACTL_PART is %q, want a part such as 1/2", text)
	}
	return part, parts
}

// ownPart returns what this shard runs of a list: with HACTL_PART=1/2, every second element.
func ownPart[T any](t *testing.T, all []T) (own []T) {
	t.Helper()
	part, parts := shardPart(t)
	for i := part - 1; i < len(all); i += parts {
		own = append(own, all[i])
	}
	return own
}

// waitEndpoint waits until the cluster accepts a write through its endpoint.
func waitEndpoint(t *testing.T, cp *nodes.Node) {
	t.Helper()
	eventually(t, 20*time.Second, "a write through the endpoint", func() (bool, string) {
		o := run(t, cp, "env", admin, "kubectl", "annotate", "namespace", "default", "--overwrite",
			fmt.Sprintf("now=%d", time.Now().UnixNano()), "--request-timeout=5s")
		return o.code == 0, o.stderr
	})
}
