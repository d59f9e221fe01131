package verify_test

import (
	"net/netip"
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
)

func TestLostRouteIsRefusedWithAWayOut(t *testing.T) {
	type steps = []step.Step
	const name = "api.example.com"
	resolvesToFirst := func(v *view.View) {
		v.State.Cluster.Addresses = map[string][]netip.Addr{name: {netip.MustParseAddr("10.0.0.11")}}
	}
	firstIsAbsent := func(v *view.View) {
		for i, h := range v.Spec.Hosts {
			v.Spec.Hosts[i].Absent = h.Name == "cp-1"
		}
	}
	removeFirst := steps{on("cp-1", step.RemovesNode)}
	judge(t, map[string]judgement{
		"NameOfTheHostThatLeaves": {together(endpointAt(name), resolvesToFirst), removeFirst, "it would stop serving the endpoint " + name},
		"HostMayStay":             {together(endpointAt("10.0.0.11"), firstIsAbsent), removeFirst, "or remove absent: true from cp-1"},
		"EndpointMayStay": {
			endpointAt("10.0.0.98"), steps{on("lb-1", step.Stops)}, "or keep controlPlaneEndpoint: 10.0.0.98:6443",
		},
		"NoHostJoinsThroughItself": {
			together(onlyFirstPlane, endpointAt("10.0.0.12"), deadEndpoint), steps{on("cp-2", step.AddsNode).As(step.Join)}, "leads to no API server",
		},
	})
}
