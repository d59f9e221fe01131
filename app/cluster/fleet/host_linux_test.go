package fleet

import (
	"crypto/sha256"
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

func TestSumFollowsTheFile(t *testing.T) {
	dir := t.TempDir()
	run := func(args ...string) string {
		c := exec.Command("sh", append([]string{"-c"}, args...)...)
		c.Dir = dir
		out, err := c.Output()
		if err != nil {
			t.Fatalf("%q: %v", args, err)
		}
		return string(out)
	}
	sumOf := func(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }
	for _, step := range []struct{ name, script, reread, want string }{
		{"not installed", "", "false", ""},
		{"installed", "test -d cache || exit; printf one >hactl; chmod +x hactl", "false", sumOf("one")},
		{"known", "sed -i 's/^[^ ]*/kept/' cache/hactl", "false", "kept"},
		{"read again", "", "true", sumOf("one")},
		{"same size and time", "touch -r hactl old; sleep 0.05; printf two >hactl; touch -r old hactl", "false", sumOf("two")},
		{"no place for the sum", "rm -r cache; touch cache", "false", sumOf("two")},
		{"cannot run", "chmod -x hactl", "false", ""},
	} {
		run(step.script)
		words := append(strings.Fields(run(describeHost, "cache", step.reread, "programs", "uploads", "hactl")), "")
		if words[0] != "Linux" || words[2] != step.want {
			t.Errorf("%s: got %q, want the sum %q", step.name, words, step.want)
		}
	}
}
