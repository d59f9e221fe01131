package defaults_test

import (
	"testing"

	"github.com/hactl/hactl/internal/defaults"
)

// The API server records no managers of an object that has none, until someone applies it. hactl has always applied
// kubeadm-config, so one without managers is another tool's.
func TestClusterWithoutManagersIsNotTakenForHactls(t *testing.T) {
	origin := defaults.OriginOf(nil)
	for _, d := range []defaults.Default{defaults.Renewal, defaults.Snapshots, defaults.FixedPatches} {
		if d.Decide(defaults.Situation{Origin: origin}) == defaults.Apply {
			t.Errorf("the origin is %q, so the cluster gets the default %s", origin, d.Name)
		}
	}
}
