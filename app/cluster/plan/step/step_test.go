package step_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/step"
)

func TestTitleIsShortEnoughForALineOfProgress(t *testing.T) {
	run := func(line string) step.Step { return step.Step{Action: step.Run, Command: strings.Fields(line)} }
	for want, s := range map[string]step.Step{
		"node drain worker-1":            run("hactl node drain worker-1 --drain-timeout 10m"),
		"systemctl restart kubelet":      run("systemctl restart kubelet"),
		"ask about the pods of worker-1": run("hactl node drain worker-1 --dry-run").Titled("ask about the pods of worker-1"),
	} {
		if got := s.Title(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
