package upgrade

import (
	"context"
	"errors"
	"testing"
)

// A label never takes a cluster back to the patch release that this hactl was built with.
func TestLabelIsNoDowngrade(t *testing.T) {
	onOldPlane(t, "v1.37.3", func(t *testing.T, p *oldPlane) {
		p.app.Release = func(context.Context, string) (string, error) { return "", errors.New("no route") }
		for _, stored := range []string{"v1.37.3", "v1.37.1"} { // the latter after an interrupted upgrade
			p.editConfigMap("kubeadm-config", "ClusterConfiguration", "v1.37.3", stored)
			if plan := p.plan(""); len(plan.Steps) > 0 {
				t.Errorf("with %s in the configuration:\n%s", stored, p.text(plan))
			}
		}
		if r := p.run("apply stable"); r.Version != "v1.37.3" {
			t.Error(p.text(r))
		}
	})
}
