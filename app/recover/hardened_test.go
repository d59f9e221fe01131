package recover

import (
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/node/identity"
)

func TestRestoreHardened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const policy = profile.Dir + "/audit-policy.yaml"
		machine := func() *apptest.World {
			w := apptest.NewWorld(t)
			w.Host.SetService(identity.Unit, host.ServiceStatus{Exists: true})
			return w
		}
		old, in := machine(), apptest.Input()
		in.Config.Cluster.Profile = config.ProfileHardened
		old.Must(in)
		old.File(policy, "# edited\n", 0o644)
		w := machine()
		restoreOn(w, archiveWith(old, savedFiles(old), "3.7.1", nil), config.NewInit())
		for _, file := range []string{
			policy, profile.Dir + "/authentication.yaml", atrest.File(&in.Config.Cluster),
			config.ManifestsDir + "/kube-apiserver.yaml", config.KubeletDir + "/config.yaml", "/etc/systemd/system/" + identity.Unit,
		} {
			if diff := cmp.Diff(string(old.MustRead(file)), string(w.MustRead(file))); diff != "" {
				t.Errorf("%s: -saved +restored\n%s", file, diff)
			}
		}
	})
}
