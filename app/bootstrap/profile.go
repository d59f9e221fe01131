package bootstrap

import (
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/controlplane/profile"
)

// addProfile adds the settings of the profile and of fast failover to a configuration that the user gave. One that comes
// from a cluster or a snapshot has them, and must not gain those of a later version here.
func (in InitInput) addProfile() {
	fromCluster := len(in.Only) > 0 && in.SetFlags != nil
	if !fromCluster && !in.Moves && in.Saved == nil {
		profile.Add(&in.Config.Cluster)
		failover.Add(&in.Config.Cluster)
	}
}
