package bootstrap_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/workflow"
)

func TestPodsDoNotGetTheLoginOfAProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		in := apptest.Input()
		in.Environ = []string{"HTTPS_PROXY=http://me:hidden@proxy:3128", "all_proxy=me:hidden@proxy", "HTTP_PROXY=http://open-proxy:3128"}
		var warnings string
		_, _, err := w.Init(t.Context(), in, func(e workflow.Event) {
			if e.Kind == workflow.Warning {
				warnings += e.Reason
			}
		})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		stored := fmt.Sprint(w.Snapshot())
		if strings.Contains(stored+warnings, "hidden") || !strings.Contains(stored, "open-proxy") {
			t.Error("the login is stored or shown, or the proxy without one is missing")
		}
		if !strings.Contains(warnings, "HTTPS_PROXY, all_proxy") {
			t.Errorf("the warnings: %s", warnings)
		}
	})
}
