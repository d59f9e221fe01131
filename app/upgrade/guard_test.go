package upgrade

import (
	"cmp"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

func (p *plane) upgradeWith(in UpgradeInput) (*UpgradeResult, error) {
	in.Version, in.AllowOutage, in.Config.Etcd = cmp.Or(in.Version, "v1.37.2"), true, true
	return Upgrade(p.T.Context(), p.app, in, func(string) {}, p.notify)
}

func (p *plane) upgrade() error {
	_, err := p.upgradeWith(UpgradeInput{})
	return err
}

func (p *plane) diff(in DiffInput) error {
	in.AllowOutage = true
	_, err := Diff(p.T.Context(), p.app, in, func(string) {}, p.notify)
	return err
}

func (p *plane) moveEtcd() {
	p.must(p.Host.Rename(p.T.Context(), "/var/lib/etcd", "/var/lib/restored"))
	p.edit(etcdFile, "path: /var/lib/etcd\n", "path: /var/lib/restored\n")
}

func TestEtcdStaysOnItsData(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.moveEtcd()
		p.refused(func() error { return p.diff(DiffInput{Drop: true}) }, faults.CodeUnsafe, "/var/lib/restored")
		p.must(p.diff(DiffInput{Adopt: true}))
		p.refused(func() error { return p.diff(DiffInput{Drop: true, All: true}) }, faults.CodeUnsafe, "/var/lib/restored")
		p.must(p.upgrade())
		if !p.has(etcdFile, "/var/lib/restored") {
			t.Error("etcd is back on its abandoned directory")
		}
	})
}

func TestManifestCopy(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.File(config.ManifestsDir+"/.hidden", string(p.Read(serverFile)), 0o600)
		p.File(config.ManifestsDir+"/notes.txt", "not a pod", 0o600)
		p.File(serverFile+".bak", string(p.Read(serverFile)), 0o600)
		p.refused(p.upgrade, faults.CodeUnsafe, "yaml.bak")
		p.refused(func() error { return p.apply(verbosity("1")) }, faults.CodeUnsafe, "yaml.bak")
		p.Gone(serverFile + ".bak")
		p.must(p.upgrade())
		p.edit(config.KubeletDir+"/config.yaml", config.ManifestsDir, "/srv/pods")
		p.refused(p.upgrade, faults.CodeUnsafe, "/srv/pods")
	})
}

func TestEncryptionKeyStays(t *testing.T) {
	const key, plain = "{aescbc: {keys: [{name: one, secret: c2VjcmV0}]}}", "{identity: {}}"
	with := func(file string) string {
		return clusterDoc + "apiServer:\n  extraArgs: [{name: encryption-provider-config, value: /enc/" + file + "}]\n" +
			"  extraVolumes: [{name: enc, hostPath: /srv/enc, mountPath: /enc}]\n"
	}
	onPlane(t, func(t *testing.T, p *plane) {
		for file, providers := range map[string]string{"on": key + "," + plain, "ending": plain + "," + key, "off": plain} {
			p.File("/srv/enc/"+file, "resources: [{resources: [secrets], providers: ["+providers+"]}]", 0o600)
		}
		p.must(p.apply(with("on")))
		p.refused(func() error { return p.apply(clusterDoc) }, faults.CodeUnsafe, "encrypted", `"one"`)
		p.refused(func() error { return p.apply(with("off")) }, faults.CodeUnsafe, "encrypted")
		p.must(p.apply(with("ending")))
		p.must(p.apply(clusterDoc))
	})
}

func TestFlagsThatLoseData(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		const prefix = clusterDoc + "apiServer: {extraArgs: [{name: etcd-prefix, value: /other}]}\n"
		p.refused(func() error { return p.apply(prefix) }, faults.CodeUnsafe, "--etcd-prefix=/registry")
		p.editConfigMap("kubeadm-config", "ClusterConfiguration", "    dataDir:", "    imageTag: 3.7.1-0\n    dataDir:")
		p.edit(etcdFile, "    - etcd\n", "    - etcd\n    - --force-new-cluster\n")
		p.refused(p.upgrade, faults.CodeUnsafe, "--force-new-cluster")
	})
}
