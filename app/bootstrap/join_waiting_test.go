package bootstrap_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/state"
)

func components() []string { return nodefiles.Manifests()[1:] }

func lacksComponent(w *apptest.JoinWorld) bool {
	return slices.ContainsFunc(components(), func(file string) bool { return !w.Has(file) })
}

func TestNoComponentStartsBeforeItsMemberVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		w.Etcd.Intercept(func(m etcdtest.Method) error {
			if m == etcdtest.MethodPromote && slices.ContainsFunc(components(), w.Has) {
				return errors.New("the kubelet has another manifest than that of the learner")
			}
			return nil
		})
		w.MustJoin(apptest.Plane())
		if lacksComponent(w) || w.Has(state.WaitingDir) {
			t.Errorf("manifests still wait: %q", w.Names())
		}
	})
}

func TestPhasesFinishAJoinWhoseManifestsWait(t *testing.T) {
	for name, phases := range map[string][]string{
		"FromWhereItStopped": {"etcd-join"},
		"FromTheTop":         {"control-plane-prepare", "kubelet-start", "etcd-join"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewJoinWorld(t)
				stopJoin(w, apptest.Plane(), "kubelet-start")
				// A reset finds a learner without a name by this address.
				if got := staticpods.ServerURL(t.Context(), w.Host); got != "https://10.0.0.12:6443" {
					t.Errorf("the node's API server is %q", got)
				}
				for _, phase := range phases {
					w.MustJoin(alonePhase(apptest.Plane(), phase))
				}
				if lacksComponent(w) || w.Has(state.WaitingDir) {
					t.Errorf("manifests still wait: %q", w.Names())
				}
			})
		})
	}
}
