package verify_test

import (
	"net/netip"
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/phases/health"
)

func TestRestartNeedsAStandIn(t *testing.T) {
	type steps = []step.Step
	allUseOneHost := func(v *view.View) {
		v.Spec.Hosts = append(v.Spec.Hosts, spec.Host{Name: "etcd-1", Role: spec.Etcd, Address: netip.MustParseAddr("10.0.0.31")})
		etcdOf(v).Members = append(etcdOf(v).Members, health.Member{ID: "etcd-1", Name: "etcd-1", Address: "10.0.0.31", Role: health.Follower})
		v.State.Cluster.Status.APIServers.EtcdMembers = map[string][]string{"cp-1": {"etcd-1"}, "cp-2": {"etcd-1"}, "cp-3": {"etcd-1"}}
	}
	noQuorum := func(v *view.View) {
		for i := range etcdOf(v).Members {
			etcdOf(v).Members[i].Role, etcdOf(v).Members[i].Error = "", "connection refused"
		}
	}
	judge(t, map[string]judgement{
		"HostOfTheEndpointMayRestart": {endpointAt("10.0.0.11"), steps{on("cp-1", step.Restarts)}, ""},
		"ButNotReboot": {
			endpointAt("10.0.0.11"), steps{on("cp-1", step.Restarts, step.Reboots)}, "no other host can serve the endpoint 10.0.0.11:6443 while it reboots",
		},
		"LastBalancerReboots": {nil, steps{on("lb-1", step.Stops), on("lb-2", step.Restarts, step.Reboots)}, "lb-2: no other host can serve the endpoint"},
		"OnlyMemberInUse": {
			allUseOneHost, steps{on("etcd-1", step.Restarts)},
			"all members of etcd\nsee what is wrong: hactl cluster status\nto accept that: --allow-outage",
		},
		"EndpointIsNeededOnceEtcdIsBack": {noQuorum, steps{on("lb-1", step.Stops), on("lb-2", step.Stops)}, "lb-2: it would stop serving the endpoint"},
	})
}

func TestTrialOfTheNetworkChangesNoHost(t *testing.T) {
	foreign := func(v *view.View) { v.State.Hosts["lb-2"].LoadBalancer.Servers = []string{"cp-1=10.9.0.11:6443"} }
	judge(t, map[string]judgement{
		"Trial":  {foreign, []step.Step{on("lb-2", step.Reads).As(step.Try)}, ""},
		"Change": {foreign, []step.Step{write("lb-2", "/etc/motd")}, "it is the load balancer of another cluster"},
	})
}
