package host_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/port/host"
)

func TestKubeletVersionFollowsItsFile(t *testing.T) {
	root := t.TempDir()
	const write = `write() { printf '#!/bin/sh\necho >>"$0.starts"; echo %s; exit\n' $1 >kubelet; truncate -s $2 kubelet; }; `
	for _, step := range []struct {
		name, script, version string
		starts                int
	}{
		{"without a cache", "write v1 20M; chmod +x kubelet", "v1", 2},
		{"with one", "mkdir -p run/hactl-programs", "v1", 1},
		{"overwritten, with the same size and time", "touch -r kubelet old; sleep 0.05; write v2 20M; touch -r old kubelet", "v2", 1},
		{"half an entry", "truncate -s 8 run/hactl-programs/kubelet", "v2", 1},
		{"a wrapper", "write v3 1K", "v3", 2},
	} {
		change := exec.Command("sh", "-ec", write+"rm -f kubelet.starts; "+step.script)
		change.Dir = root
		out, err := change.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", step.name, err, out)
		}
		for range 2 {
			out, err = host.NewLocal(root).Probe(t.Context(), filepath.Join(root, "kubelet"), "--version")
			if strings.TrimSpace(string(out)) != step.version {
				t.Errorf("%s: got %q and %v, want %s", step.name, out, err, step.version)
			}
		}
		starts, _ := os.ReadFile(filepath.Join(root, "kubelet.starts"))
		if len(starts) != step.starts {
			t.Errorf("%s: %d starts, want %d", step.name, len(starts), step.starts)
		}
	}
}
