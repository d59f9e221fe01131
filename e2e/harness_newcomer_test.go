//go:build linux && e2e && soak

package e2e

import (
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// newcomer is a lab as a new user has it: hosts without software, and a laptop that has not seen them.
type newcomer struct{ *fleetLab }

func startNewcomer(t *testing.T, o nodes.Options) newcomer {
	t.Helper()
	o.Bare = true
	f := startFleet(t, o, "stacked")
	programs, err := build.Programs(t.Context(), build.Options{}, build.Current)
	if err == nil {
		err = f.laptop.CopyTo(t.Context(), filepath.Join(programs, "kubectl"), "/usr/local/bin/kubectl", 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range f.Nodes() {
		newcomer{f}.nameMirrors(t, n)
	}
	return newcomer{f}
}

func (f newcomer) onLaptop(t *testing.T, script string) string {
	t.Helper()
	return must(t, f.laptop, "env", "-C", "/root", "sh", "-ec", script)
}

// forgetHosts leaves the laptop only the key that openPage has given it.
func (f newcomer) forgetHosts(t *testing.T) {
	t.Helper()
	f.onLaptop(t, "cd .ssh; rm -f config known_hosts; ssh-keygen -y -f id_ed25519 >id_ed25519.pub")
}
