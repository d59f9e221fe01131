package prepare

import (
	"context"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// runningNode is the role of a node that is upgraded: it has all but the new kubelet and kubectl.
const runningNode Role = "node"

// ForUpgrade returns the task of KubeletPhase and KubeletCheck.
func (t Task) ForUpgrade() *Task {
	t.Role, t.ReplaceKubelet = runningNode, true
	return &t
}

// KubeletPhase is phase download-kubelet of an upgrade. The running kubelet stays.
func KubeletPhase() workflow.Phase[Task] {
	p := previewable(binariesPhase())
	p.Name, p.Title = "download-kubelet", "download, verify and install the kubelet"
	p.Writes, p.Version, p.Worker = []string{binDir}, true, true
	p.Flags = []string{"mirror", "checksum-file"}
	return p
}

// KubeletCheck is the preflight check KubeletDownload: hactl may replace the kubelet, and the
// checksum of the new one is known.
func KubeletCheck(t *Task) faults.Check {
	return faults.Check{Name: "KubeletDownload", Run: func(ctx context.Context) error {
		missing, err := t.missingReleases(ctx)
		for _, r := range missing {
			if err == nil {
				_, err = t.checksum(ctx, r)
			}
		}
		return err
	}}
}
