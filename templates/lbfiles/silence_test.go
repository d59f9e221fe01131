package lbfiles

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

func TestOnlySilenceFailsAtOnce(t *testing.T) {
	line := regexp.MustCompile(`chk_silence \{\s*script "sh -fc '(.*)'"\n[^}]*fall 1\n`).FindSubmatch(testdata(t, "keepalived.conf"))
	if line == nil {
		t.Fatal("no script fails at its first run")
	}
	// This curl exits with one code for the long attempt, and with another for the short one.
	dir := t.TempDir()
	const curl = `#!/bin/sh
case "$*" in *"--noproxy * --max-time 20 "*) exit "$LONG";; *"--noproxy * --max-time 3 "*) exit "$SHORT";; esac
exit 28
`
	if err := os.WriteFile(filepath.Join(dir, "curl"), []byte(curl), 0o755); err != nil {
		t.Fatal(err)
	}
	for reason, c := range map[string]struct {
		long, short string
		passes      bool
	}{
		"an answer within 20 s":                {"0", "28", true},
		"a quick failure is left to chk_api":   {"35", "35", true},
		"one API server hangs, others answer":  {"28", "0", true},
		"the balancer hangs":                   {"28", "28", false},
		"it has no API server after a timeout": {"28", "35", false},
	} {
		script := exec.Command("sh", "-fc", string(line[1]))
		script.Env = []string{"PATH=" + dir, "LONG=" + c.long, "SHORT=" + c.short}
		if err := script.Run(); (err == nil) != c.passes {
			t.Errorf("%s: %v", reason, err)
		}
	}
}
