package node

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
)

func TestFactsOfKubeVIP(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		before := facts(t, w.Ports())
		if before.KubeVIP != nil {
			t.Errorf("without a manifest: %+v", before.KubeVIP)
		}
		want := nodeinfo.KubeVIP{
			Manifest: config.ManifestsDir + "/address.yml", Container: "vip", Addresses: before.Addresses[:1], Holds: true, HandoverSeconds: 5,
		}
		w.File(want.Manifest, `{metadata: {name: address, namespace: kube-system},
spec: {containers: [{name: vip, image: kube-vip, args: [manager, --arp, --controlplane, --address=`+want.Addresses[0]+`]}]}}`, 0o600)
		for state, container := range map[string]cri.State{"running": cri.Running, "keeps exiting": cri.Exited} {
			w.Runtime.SetContainer(cri.Container{ID: "vip", Namespace: "kube-system", Pod: "address-cp-1", Name: "vip", State: container, Attempt: 3})
			want.State = state
			want.Works = container == cri.Running
			if diff := cmp.Diff(&want, facts(t, w.Ports()).KubeVIP); diff != "" {
				t.Errorf("-want +got\n%s", diff)
			}
		}
	})
}
