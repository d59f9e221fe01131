//go:build linux && e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/released"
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

// isOwn reports whether this shard runs the case with an index: with HACTL_PART=1/2, every second one.
func isOwn(t *testing.T, index int) bool {
	t.Helper()
	part, parts := shardPart(t)
	return index%parts == part-1
}

// ownPart returns what this shard runs of a list.
func ownPart[T any](t *testing.T, all []T) (own []T) {
	t.Helper()
	for i, element := range all {
		if isOwn(t, i) {
			own = append(own, element)
		}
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

// prints checks the words that a script prints. It may use kubectl.
func prints(t *testing.T, n *nodes.Node, script, want string) {
	t.Helper()
	o := run(t, n, "env", admin, "sh", "-c", script)
	if !slices.Equal(strings.Fields(o.stdout), strings.Fields(want)) {
		t.Errorf("%s: %s\n got: %s\nwant: %s\n%s", n.Name(), script, o.stdout, want, o.stderr)
	}
}

// hostShell runs a script on this machine, which stops at the first failing command.
func hostShell(t *testing.T, dir, script string, env ...string) {
	t.Helper()
	c := exec.CommandContext(t.Context(), "bash", "-euxo", "pipefail", "-c", script)
	c.Dir = dir
	c.Env = append(c.Environ(), "MAKEFLAGS=", "GIT_CONFIG_GLOBAL=/dev/null", "GIT_ALLOW_PROTOCOL=file")
	c.Env = append(c.Env, env...)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// buildReleased returns the hactl of a release's commit.
func buildReleased(t *testing.T, commit string) string {
	t.Helper()
	source := t.TempDir()
	fatalIf(t, released.Extract(t.Context(), "..", commit, source))
	hostShell(t, source, "make build VERSION=released NODES=")
	return filepath.Join(source, "bin/hactl")
}
