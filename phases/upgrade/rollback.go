package upgrade

import (
	"context"
	"errors"

	"k8s.io/apimachinery/pkg/util/version"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// lastUpgradeFile names the versions of this control plane's last upgrade. A rollback leaves it as
// it is, so that the same command continues.
const lastUpgradeFile = config.KubeletDir + "/hactl-upgrade.yaml"

type lastUpgrade struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// noteUpgrade writes lastUpgradeFile if the run raises the API server's version.
func (t *Backup) noteUpgrade(ctx context.Context) error {
	if t.Worker {
		return nil
	}
	pod, err := staticpod.Read(ctx, t.Host, config.ManifestsDir, roster.APIServer)
	if err != nil {
		return err
	}
	last := lastUpgrade{From: roster.Tag(staticpod.Main(pod).Image), To: t.Cluster.Version}
	from, fromErr := version.ParseSemantic(last.From)
	to, toErr := version.ParseSemantic(last.To)
	if fromErr != nil || toErr != nil || !from.LessThan(to) {
		return nil
	}
	data, err := yaml.Marshal(last)
	if err != nil {
		return err
	}
	return t.Host.WriteFile(ctx, lastUpgradeFile, data, 0o600)
}

// PreviousVersion returns the version that this control plane had before its last upgrade. The
// error is a *faults.Fault if that is not known, or if the cluster cannot go back to it.
func PreviousVersion(ctx context.Context, files host.Files, c *config.Cluster) (string, error) {
	data, err := nodefiles.ReadIfExists(ctx, files, lastUpgradeFile)
	if err != nil {
		return "", err
	}
	var last lastUpgrade
	if yaml.Unmarshal(data, &last) != nil || canonical(last.From) == "" || c.Version != last.To && c.Version != last.From {
		return "", faults.CodeUsage.Fault("this node has no record of an upgrade to "+c.Version, nil,
			"run it on a control plane that hactl has upgraded", "or name the version: hactl upgrade apply VERSION")
	}
	if minor := config.Minor(last.From); minor != config.Minor(c.Version) && minor != c.Emulated() {
		return "", faults.CodeUnsafe.Fault("it is too late to go back to "+last.From,
			errors.New("the cluster has run "+c.Version+" without --emulate, and may have stored "+
				"what the previous version cannot read")).With(
			faults.Here.Run("restore a snapshot from before the upgrade", "hactl recover --snapshot FILE"))
	}
	return last.From, nil
}
