package bootstrap

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

func TestTimeoutRepeatsWarning(t *testing.T) {
	var warned warningLog
	notify := warned.record(func(workflow.Event) {})
	notify(workflow.Event{Kind: workflow.Warning, Reason: "Hostname: the name of this node does not resolve"})
	notify(workflow.Event{Kind: workflow.Warning, Reason: "Firewalld: ufw is active; other hosts must reach the kubelet"})
	for code, want := range map[faults.Code]int{faults.CodeTimeout: 2, faults.CodeFailed: 1} {
		x := app.Explain(warned.explain(&faults.PhaseError{Phase: "pod-network", Err: code.Fault("it does not work", nil, "see the log")}))
		if x.Code != code || x.Phase != "pod-network" || len(x.Fix) != want || strings.Contains(x.Fix.Texts()[0], "ufw") != (want == 2) {
			t.Errorf("exit code %d: %+v", code, x)
		}
	}
}
