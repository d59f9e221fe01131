package loadbalancer_test

import (
	"context"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/templates/lbfiles"
)

// The other side of a split lists only its own API servers.
func TestOwnServerStaysInTheList(t *testing.T) {
	own, other := server(t, "cp-1=10.0.0.11:6443"), server(t, "cp-2=10.0.0.12:6443")
	api := kubetest.NewMemory()
	endpoints(t, api, "10.0.0.12")
	list := []lbfiles.Server{own, other, server(t, "cp-3=10.0.0.13:6443")}
	f := &loadbalancer.Follower{
		Own:     own,
		APIs:    func([]lbfiles.Server) []kube.API { return []kube.API{api} },
		Current: func(context.Context) ([]lbfiles.Server, error) { return list, nil },
		Apply: func(_ context.Context, servers []lbfiles.Server) error {
			list = servers
			return nil
		},
		Report: func(workflow.Kind, string) {},
	}
	for _, changes := range []bool{true, false} {
		changed, err := f.Once(t.Context())
		if err != nil || changed != changes || !slices.Equal(list, []lbfiles.Server{own, other}) {
			t.Errorf("the list is %v; changed: %t, want %t; %v", list, changed, changes, err)
		}
	}
}
