package bootstrap_test

import (
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/lb/holders"
)

func TestJoinWarnsWithoutKubeVIP(t *testing.T) {
	const (
		spec = `"spec": {"nodeName": "cp-1", "containers": [{"image": "kube-vip", "args": ["manager", "--controlplane", "--address=10.0.0.9"]}]}`
		set  = `"metadata": {"ownerReferences": [{"kind": "DaemonSet", "name": "vip", "controller": true}]}, `
	)
	for _, c := range []struct {
		reason, metadata string
		has, warns       bool
	}{
		{reason: "only cp-1 has the static pod", warns: true},
		{reason: "the user has copied it", has: true},
		{reason: "a DaemonSet follows by itself", metadata: set},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := apptest.NewJoinWorld(t)
			w.API.HandleRaw(holders.PodsPath, func() ([]byte, error) { return []byte(`{"items": [{` + c.metadata + spec + `}]}`), nil })
			if c.has {
				w.File(config.ManifestsDir+"/kube-vip.yaml", "{"+spec+"}", 0o600)
			}
			if warns := w.MustJoin(apptest.Plane()).Warns("kube-vip holds"); warns != c.warns {
				t.Errorf("%s: warns: %t", c.reason, warns)
			}
		})
	}
}
