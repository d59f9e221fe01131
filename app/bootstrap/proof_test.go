package bootstrap

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/phases"
)

func TestTimeoutRepeatsWarning(t *testing.T) {
	var warned warningLog
	notify := warned.record(func(phases.Event) {})
	notify(phases.Event{Kind: phases.Warning, Reason: "Hostname: the name of this node does not resolve"})
	notify(phases.Event{Kind: phases.Warning, Reason: "Firewalld: ufw is active; other hosts must reach the kubelet"})
	for code, want := range map[phases.Code]int{phases.CodeTimeout: 2, phases.CodeFailed: 1} {
		x := app.Explain(warned.explain(&phases.PhaseError{Phase: "pod-network", Err: code.Fault("it does not work", nil, "see the log")}))
		if x.Code != code || x.Phase != "pod-network" || len(x.Fix) != want || strings.Contains(x.Fix.Texts()[0], "ufw") != (want == 2) {
			t.Errorf("exit code %d: %+v", code, x)
		}
	}
}
