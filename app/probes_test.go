package app_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/phases/shared/staticpods"
)

func TestReloadThatFailsTheProbesIsRolledBack(t *testing.T) {
	const closing = "refuses-probes"
	start := firstMoment(t, func(w *pairWorld) { w.must("hactl init") })
	synctest.Test(t, func(t *testing.T) {
		w := newPairWorld(t, "", start)
		w.must("hactl node reload " + companyCA + " first")
		w.app.Healthy = func(ctx context.Context, url string) error {
			if strings.HasSuffix(url, ":6443/livez") && strings.Contains(string(w.file(companyCA)), closing) {
				return staticpods.StatusError(401)
			}
			return w.healthy(ctx, url)
		}
		failure, _ := w.run("hactl node reload " + companyCA + " " + closing)
		if failure == nil || !strings.Contains(failure.String(), "fails its probes") {
			t.Errorf("got %v", failure)
		}
		if content := string(w.file(companyCA)); !strings.Contains(content, "first") {
			t.Errorf("the file has %q", content)
		}
	})
}
