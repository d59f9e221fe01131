package cluster_test

import (
	"path"
	"testing"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// A status takes no lock, so it may still be calling the uploaded copy when an apply installs that.
func TestApplyKeepsTheUploadThatOthersRun(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		disk := s.Machines["cp-1"].Disk
		disk[nodeinfo.InstallPath] = "an earlier hactl"
		s.diagnose().exits(0)
		s.apply().exits(0)
		equal(s, "the installed program", "hactl", disk[nodeinfo.InstallPath])
		equal(s, "the upload", "hactl", disk[path.Join(state.ProgramsDir, clustertest.Sum("hactl"))])
	})
}
