package bootstrap_test

import (
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/phases/certs/autorenew"
)

// The cluster does not store the flag of a join, so only the host can remember that choice.
func TestNodeThatJoinsWithoutRenewalIsNotDueForTheTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		in := apptest.Worker()
		in.Config.RenewCertificates = config.Off
		w.MustJoin(in)
		state := autorenew.State(t.Context(), w.Host, config.DefaultCertsDir)
		if state.HasUnit() {
			t.Fatalf("the timer is %q", state)
		}
		if defaults.Renewal.Decide(defaults.Situation{Origin: defaults.Own, State: state}) != defaults.Leave {
			t.Error("after join --renew-certs=false, status asks for the timer, and cluster apply installs it")
		}
	})
}
