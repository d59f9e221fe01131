//go:build e2e

package e2e

import (
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// slowStatistics makes the node's containerd, from its next start, measure the pods as often as the
// kubelet asks. By default it does so every second, and all nodes of a lab share the same processors.
func slowStatistics(t *testing.T, n *nodes.Node) {
	t.Helper()
	const settings = `version = 3

[plugins.'io.containerd.cri.v1.runtime']
  stats_collect_period = '10s'
`
	fatalIf(t, n.WriteFile(t.Context(), "/etc/containerd/conf.d/90-lab.toml", []byte(settings), 0o644))
}
