package view_test

import (
	"net/netip"
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases/health"
)

const file = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.1
controlPlaneEndpoint: 10.0.0.100:6443
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-2, address: 10.0.0.12, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
`

// seenFrom returns the view of a cluster with these Nodes, as one control plane reports it.
func seenFrom(t *testing.T, via string, nodes ...health.Node) *view.View {
	t.Helper()
	s, err := spec.Load("cluster.yaml", ".", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	status := &health.Status{Report: &health.Report{Nodes: health.Nodes{Items: nodes}}}
	return view.New(s, &view.State{Cluster: &view.Cluster{Via: via, Status: status}}, view.Converge, view.Consent{})
}

func TestOnlyTheEndpointsOwnProbeSaysThatItIsDead(t *testing.T) {
	for _, c := range []struct {
		reason  string
		servers []health.APIServer
		dead    bool
	}{
		{"it refuses", []health.APIServer{{Name: "cp-1", State: health.OK}, {State: health.Refused}}, true},
		{"only one server does", []health.APIServer{{Name: "cp-1", State: health.Refused}, {State: health.OK}}, false},
		{"it was not probed", []health.APIServer{{Name: "cp-1", State: health.Refused}}, false},
	} {
		status := &health.Status{Report: &health.Report{}}
		status.APIServers.Items = c.servers
		if got := view.DeadEndpoint(status); (len(got) > 0) != c.dead {
			t.Errorf("%s: got %+v", c.reason, got)
		}
	}
}

// The file may list a new control plane before the one that runs.
func TestClusterWithoutAnEndpointIsAtItsControlPlane(t *testing.T) {
	v := seenFrom(t, "cp-2")
	running := v.Spec.Cluster
	running.ControlPlaneEndpoint = config.HostPort{}
	if got := v.EndpointOf(&running).String(); got != "10.0.0.12:6443" {
		t.Errorf("got %s", got)
	}
}

func TestControlPlanesAreThoseOfTheFileAndOfTheCluster(t *testing.T) {
	v := seenFrom(t, "cp-1",
		health.Node{Name: "unlisted", Address: "10.0.0.19", Roles: []string{"control-plane"}}, health.Node{Name: "worker-1", Address: "10.0.0.21"})
	for address, want := range map[string]bool{"10.0.0.12": true, "10.0.0.19": true, "10.0.0.21": false, "10.9.0.11": false} {
		if got := v.IsControlPlane(netip.MustParseAddr(address)); got != want {
			t.Errorf("%s: got %t", address, got)
		}
	}
}
