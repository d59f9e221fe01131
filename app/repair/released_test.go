package repair_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/port/host"
)

// These are the marks of repairs that commit bf797ac has begun.
func TestReleasedMarks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := joined(t, apptest.Worker())
		m.Host.SetService("kubelet.service", host.ServiceStatus{Enabled: true})
		for _, mark := range []struct{ file, content, want string }{
			{"/run/hactl-repair/tried.json", `[{"node":"` + m.NodeName + `","kind":"service","thing":"kubelet.service",` +
				`"condition":"stopped","tried":["tried to start it: no"]}]`, "tried to start it: no"},
			{"/run/hactl-repair/restart/kubelet.service", "\n", "kubelet.service needs a restart"},
			{"/var/lib/containerd/.hactl-rebuilding", "\n", "/var/lib/containerd was interrupted"},
		} {
			m.File(mark.file, mark.content, 0o600)
			found := whats(m.diagnose())
			if !strings.Contains(found, mark.want) {
				t.Errorf("with %s, the damage is %q", mark.file, found)
			}
		}
	})
}
