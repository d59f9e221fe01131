package upgrade

import (
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/bootstrap/publish"
)

// Encryption is enabled after the node has recorded a configuration without it.
func TestEnabledEncryptionStays(t *testing.T) {
	const manifest, file = config.ManifestsDir + "/kube-apiserver.yaml", config.DefaultCertsDir + "/" + atrest.FileName
	const flag = "--" + atrest.Flag + "=" + file
	for name, change := range map[string]func(*plane) error{
		"Upgrade": (*plane).upgrade,
		"Apply":   func(p *plane) error { return p.apply(clusterDoc + "apiServer: {extraArgs: [{name: v, value: '3'}]}\n") },
	} {
		t.Run(name, func(t *testing.T) {
			onPlane(t, func(t *testing.T, p *plane) {
				p.must(p.apply(clusterDoc))
				p.File(file, string(atrest.NewKeyring(atrest.NewKey()).Encode()), 0o600)
				p.edit(manifest, "    - kube-apiserver\n", "    - kube-apiserver\n    - "+flag+"\n")
				p.editConfigMap("kubeadm-config", "ClusterConfiguration", "  extraArgs:\n",
					"  extraArgs:\n  - name: "+atrest.Flag+"\n    value: "+file+"\n")
				p.must(change(p))
				p.wants(manifest, flag)
				if c, err := publish.FetchCluster(t.Context(), p.API); err != nil || atrest.ModeOf(c) != atrest.Enabled {
					t.Errorf("the configuration has lost the flag: %v", err)
				}
			})
		})
	}
}

func TestRefusedDuringRotation(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.must(rotation.Store{API: p.API}.Begin(t.Context(), &rotation.Record{Kind: rotation.CA, Stages: []string{"trust"}}))
		for _, command := range []func() error{
			p.upgrade,
			func() error { return p.apply(clusterDoc) },
			func() error { return p.diff(DiffInput{Drop: true}) },
			func() error { return p.diff(DiffInput{Adopt: true}) },
		} {
			p.refused(command, faults.CodeUnsafe, "CA rotation", "trust")
		}
	})
}
