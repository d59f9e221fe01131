package verify_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

func together(situations ...func(*view.View)) func(*view.View) {
	return func(v *view.View) {
		for _, situation := range situations {
			situation(v)
		}
	}
}

// onlyFirstPlane makes cp-2 and cp-3 new machines.
func onlyFirstPlane(v *view.View) {
	s := v.State.Cluster.Status
	s.Nodes.Items = slices.Delete(s.Nodes.Items, 1, 3)
	s.APIServers.Items, s.Etcd.Members = s.APIServers.Items[:2], s.Etcd.Members[:1]
	for _, name := range []string{"cp-2", "cp-3"} {
		v.State.Hosts[name].Role = nodeinfo.None
		delete(v.Nodes, name)
	}
}

// endpointAt gives the running cluster another endpoint than the file has.
func endpointAt(host string) func(*view.View) {
	return func(v *view.View) {
		running := v.Spec.Cluster
		running.ControlPlaneEndpoint.Host = host
		v.State.Cluster.Config = &running
	}
}

func deadEndpoint(v *view.View) { v.State.Cluster.Status.APIServers.Items[0].State = health.Refused }

func stoppedBalancers(v *view.View) {
	v.State.Hosts["lb-1"].LoadBalancer.Running, v.State.Hosts["lb-2"].LoadBalancer.Running = false, false
}

func TestLaterStepsSeeWhatEarlierOnesDid(t *testing.T) {
	type steps = []step.Step
	withoutEtcd := func(v *view.View) { etcdOf(v).Members = nil }
	allUseThird := func(v *view.View) {
		v.Spec.Cluster.Etcd = config.Etcd{External: &config.ExternalEtcd{}}
		v.State.Cluster.Status.APIServers.EtcdMembers = map[string][]string{"cp-1": {"cp-3"}, "cp-2": {"cp-3"}, "cp-3": {"cp-3"}}
	}
	removeThird := on("cp-1", step.RemovesMember.Of("cp-3"))
	judge(t, map[string]judgement{
		"NewWorkerIsNoStandIn":  {onlyFirstPlane, steps{on("worker-2", step.AddsNode), on("cp-1", step.Restarts)}, "it is the only control plane"},
		"NewPlaneStandsIn":      {onlyFirstPlane, steps{on("cp-2", step.AddsNode), on("cp-1", step.Restarts)}, ""},
		"OneNewMemberIsTooFew":  {onlyFirstPlane, steps{on("cp-2", step.AddsNode), on("cp-1", step.PausesMember)}, "no quorum"},
		"TwoNewMembersSuffice":  {onlyFirstPlane, steps{on("cp-2", step.AddsNode), on("cp-3", step.AddsNode), on("cp-1", step.PausesMember)}, ""},
		"RemovedPlaneHasNoVote": {nil, steps{on("cp-3", step.RemovesNode), on("cp-1", step.PausesMember)}, "no quorum"},
		"StoppedServersAreNoStandIns": {
			withoutEtcd, steps{on("cp-2", step.Stops), on("cp-3", step.Stops), on("cp-1", step.Restarts)}, "no other API server is ready",
		},
		"MemberThatAllServersUse":    {allUseThird, steps{removeThird}, "would lose the cluster"},
		"RestartBringsTheNewMembers": {allUseThird, steps{on("cp-1", step.Restarts), removeThird}, ""},
		"RebootDoesNot":              {allUseThird, steps{on("cp-1", step.Restarts, step.Reboots), removeThird}, "would lose the cluster"},
	})
}

func TestEndpointKeepsAServer(t *testing.T) {
	type steps = []step.Step
	const name = "api.example.com"
	reportedFor := func(host string) func(*view.View) {
		return func(v *view.View) {
			v.State.Cluster.Status.Endpoint = "https://" + host + ":6443"
			v.State.Cluster.Status.EndpointAddresses = []survival.Address{{Address: "10.0.0.11"}}
		}
	}
	thirdIsLost := func(v *view.View) {
		delete(v.State.Hosts, "cp-3")
		v.State.Silent, v.Consent.Lost = map[string]string{"cp-3": "no answer"}, []string{"cp-3"}
		v.State.Cluster.Status.APIServers.Items[3].State = health.Timeout
	}
	removeFirst := steps{on("cp-1", step.RemovesNode)}
	join := steps{on("worker-2", step.AddsNode).As(step.Join)}
	judge(t, map[string]judgement{
		"RunningEndpointCounts":     {endpointAt("10.0.0.11"), removeFirst, "it would stop serving the endpoint 10.0.0.11:6443"},
		"NameOfAControlPlane":       {together(endpointAt(name), reportedFor(name)), removeFirst, "it would stop serving the endpoint " + name},
		"AddressesOfAnotherName":    {together(endpointAt(name), reportedFor("old.example.com")), removeFirst, ""},
		"NameMayLeadToTheBalancers": {endpointAt(name), steps{on("lb-1", step.Stops), on("lb-2", step.Stops)}, "lb-2: it would stop serving"},
		"AddressOfALostHost":        {together(endpointAt("10.0.0.13"), thirdIsLost, deadEndpoint), join, "leads to no API server"},
		"AnotherMachineHasTakenIt":  {together(endpointAt("10.0.0.13"), thirdIsLost), join, ""},
		"BalancersHaveStopped":      {together(stoppedBalancers, deadEndpoint), join, "leads to no API server"},
		"SomethingElseBalances":     {stoppedBalancers, join, ""},
	})
}

func TestJoinedHostsCountWithoutAnAPI(t *testing.T) {
	noAPI := func(v *view.View) { v.State.Cluster = nil }
	judge(t, map[string]judgement{
		"OnlyPlane": {together(onlyFirstPlane, noAPI), []step.Step{on("cp-1", step.Restarts)}, "it is the only control plane"},
	})
}

func TestEndpointThatRefusesIsDown(t *testing.T) {
	v := healthy(t)
	if got := verify.Picture(v).Now(); got.Answer != survival.Yes {
		t.Errorf("while it answers: %+v", got)
	}
	deadEndpoint(v)
	if got := verify.Picture(v).Now(); got.Answer != survival.No || got.Need != survival.Endpoint {
		t.Errorf("although the load balancers run: %+v", got)
	}
}

func TestMembersAreKnownByTheirHosts(t *testing.T) {
	renamed := func(v *view.View) {
		etcdOf(v).Members[1].Name, etcdOf(v).Members[2].Error = "etcd2", "no answer within 2s"
	}
	stalled := func(v *view.View) {
		for host, peer := range map[string]string{"cp-2": "10.0.0.13", "cp-3": "10.0.0.12"} {
			v.State.Hosts[host].Etcd.HasData, v.State.Hosts[host].EtcdStalled = true, []string{peer}
		}
	}
	judge(t, map[string]judgement{
		"NamedByAnotherInstaller": {renamed, []step.Step{on("cp-2", step.PausesMember)}, "no quorum"},
		"BetweenAStalledLink":     {stalled, []step.Step{on("cp-1", step.PausesMember)}, "cp-2 and cp-3 cannot reach each other"},
		"EndOfAStalledLink":       {stalled, []step.Step{on("cp-2", step.PausesMember)}, ""},
	})
}

func TestCordonsCountAgainstMaxUnavailable(t *testing.T) {
	cordoned := func(v *view.View) { v.Nodes["worker-2"] = health.Node{Name: "worker-2", Ready: true, Cordoned: true} }
	allowed := func(v *view.View) { v.Consent.AllowDisruption = true }
	judge(t, map[string]judgement{
		"AnotherWorker":   {cordoned, []step.Step{on("worker-1", step.EvictsPods)}, "its drain would exceed maxUnavailable"},
		"AllowDisruption": {together(cordoned, allowed), []step.Step{on("worker-1", step.EvictsPods)}, ""},
		"TheCordonedOne":  {cordoned, []step.Step{on("worker-2", step.EvictsPods)}, ""},
	})
}

func TestADeadAddressOfTheEndpointServesNoClient(t *testing.T) {
	const name = "api.example.com"
	for state, want := range map[health.Reach]survival.Answer{health.OK: survival.Yes, health.Timeout: survival.Unknown} {
		v := healthy(t)
		endpointAt(name)(v)
		v.State.Cluster.Addresses = map[string][]netip.Addr{name: {netip.MustParseAddr("10.0.0.9"), netip.MustParseAddr("10.0.0.11")}}
		v.State.Cluster.Status.APIServers.Items[0].Records = []health.Record{
			{Address: "10.0.0.9", State: state}, {Address: "10.0.0.11", State: health.OK},
		}
		if got := verify.Picture(v).Without(survival.Loss{Host: "cp-1", Parts: survival.Machine}); got.Answer != want {
			t.Errorf("beside an address that is %s: %+v", state, got)
		}
	}
}
