//go:build linux && e2e

package e2e

import (
	"os/exec"
	"testing"

	"github.com/hactl/hactl/e2e/build"
)

func TestPrometheusRules(t *testing.T) {
	t.Parallel()
	promtool, err := build.Promtool(t.Context(), build.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"check", "rules", "../docs/prometheus-rules.yaml"}, {"test", "rules", "testdata/alerts.yaml"}} {
		if out, err := exec.CommandContext(t.Context(), promtool, args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", args, err, out)
		}
	}
}
