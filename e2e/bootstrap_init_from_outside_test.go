//go:build linux && e2e

package e2e

import (
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestWhole checks one run of init from outside: its dry run, its handling of secrets,
// and that kubeadm can work on the cluster.
func TestWhole(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "whole", ControlPlanes: 1})
	cp := lab.Node("cp-1")
	initConfig(t, cp)
	flags := []string{"init", "--config", initFile, "--upload-certs"}
	w := &watched{node: cp}
	t.Run("DryRunTellsAll", func(t *testing.T) { checkDryRun(t, w, flags) })
	if w.first.code != 0 || w.first.stdout == "" {
		return
	}
	if err := lab.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
	kubectl(t, cp, "wait", "--for=condition=Ready", "node/cp-1", "--timeout=60s")
	t.Run("KubeadmReads", func(t *testing.T) { kubeadmReads(t, lab, cp) })
	t.Run("NoSecrets", func(t *testing.T) { noSecrets(t, w, flags) })
}
