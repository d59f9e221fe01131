package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
)

const webManifest = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 1}}"

func (s *site) plan() outcome { return s.saw(cluster.Plan(s.Context(), s.input())) }

// Whatever charts fail, and wherever, the other changes of the file are made. After the previous
// file, nothing is left to do.
func TestAddonsNeverBlockUpkeep(t *testing.T) {
	changes := []struct {
		edit func(*site)
		runs string
	}{
		{func(s *site) { s.markAbsent("worker-2") }, "cp-1: node remove worker-2"},
		{func(s *site) { s.set("ClusterConfiguration", `apiServer: {extraArgs: [{name: v, value: "2"}]}`) }, "worker-1: node refresh"},
		{func(s *site) { s.set("Hosts", `sysctls: {vm.swappiness: 1}`) }, "cp-3: node configure"},
		{func(s *site) { s.set("Hosts", "software: {runc: v1.5.5}") }, "cp-3: node update"},
		{func(s *site) { s.edit("v1.37.1", "v1.37.2") }, "worker-1: upgrade node"},
		{func(s *site) { s.edit("values: {last: 1}", "values: {last: 2}") }, "cp-1: node chart last"},
	}
	for seed := range uint64(30) {
		random, change := rand.New(rand.NewPCG(seed, 66)), changes[int(seed)%len(changes)]
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.in.NoSnapshot = true
				s.addWorkers(2)
				s.writeLocal("web.yaml", webManifest)
				s.edit("podNetwork: flannel", "podNetwork: network")
				s.addChart("network", "values: {network: 1}")
				s.addChart("one", "values: {one: 1}, manifests: [web.yaml]")
				s.addChart("two", "values: {two: 1}")
				s.addChart("last", "values: {last: 1}")
				s.apply().exits(0)

				change.edit(s)
				previous := s.file
				for s.file == previous {
					if where := []string{"", "", "helm", "rollout", "check"}[random.IntN(5)]; where != "" {
						s.edit("{network: 1}", "{fails: "+where+"}")
					}
					for _, name := range []string{"one", "two"} {
						if random.IntN(3) == 0 {
							s.edit("{"+name+": 1}", "{fails: helm}")
						}
					}
					if random.IntN(3) == 0 {
						s.addChart("new", "values: {fails: helm}")
					}
				}
				s.apply().exits(1, "all other stages have run").ran(change.runs)
				s.file = previous
				s.plan().exits(0, "Nothing to do.")
			})
		})
	}
}

func TestTakeoverOfRelease(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(2)
		s.apply().exits(0)
		s.InstallRelease("kube-system/app", clustertest.Release{Version: "2.0.0", Values: `{"auth":{"token":"` + chartPassword + `"},"replicas":2}`})
		s.addChart("app", "values: {replicas: 3}")
		shown := s.plan().exits(0, "takeover", "app 2.0.0", "would go: auth.token", "would change: replicas", "from 2.0.0 back to 1.0.0")
		equal(s, "a value is shown", false, strings.Contains(shown.text, chartPassword))

		s.markAbsent("worker-2")
		s.apply().exits(1, "--take-over", "auth.token").ran("cp-1: node remove worker-2")
		s.neverRan("node chart")
		s.in.ConfirmTakeover = func(context.Context, *cluster.Result) error { return errors.New("no") }
		s.in.AllowDowngrade = true
		s.apply().exits(1).unchanged()
		s.in.AllowTakeover, s.in.AllowDowngrade = true, false
		s.apply().exits(faults.CodeUnsafe, "--allow-downgrade").unchanged()
		s.in.AllowDowngrade = true
		s.apply().exits(0).ran("cp-1: node chart app")
	})
}

func TestManifestThatOthersChange(t *testing.T) {
	const web = "Deployment shop/web"
	simulate(t, "single", func(s *site) {
		noError(s, os.Mkdir(s.dir+"/shop", 0o700))
		s.writeLocal("shop/web.yaml", webManifest)
		s.writeLocal("shop/.web.yaml", "\x00")
		s.writeLocal("shop/old.json", `{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}}`) // which the later file replaces
		s.writeLocal("shop/README.md", "# Shop")
		s.set("Hosts", "manifests: [{path: shop, namespace: shop, handOver: false}]")
		s.apply().exits(0)
		equal(s, "objects", []string{web, "Namespace shop"}, slices.Sorted(maps.Keys(s.Objects)))

		scale := func() { s.Objects[web] = clustertest.Object{Applied: s.Objects[web].Applied, EditedBy: "autoscaler"} }
		scale()
		s.apply().exits(0, "Nothing to do.")
		s.writeLocal("shop/web.yaml", strings.Replace(webManifest, "replicas: 1", "replicas: 2", 1))
		s.plan().exits(0, "overrides: autoscaler has set spec.replicas of "+web)
		s.apply().exits(0).ran("cp-1: kubectl apply", "cp-1: kubectl rollout status deployment/web --namespace shop")
		delete(s.Objects, web)
		s.apply().exits(0).ran("cp-1: kubectl apply")

		s.Objects[web] = clustertest.Object{EditedBy: "argocd"} // as if hactl had never applied it
		s.apply().exits(1, "argocd has set spec.replicas", "--take-over").unchanged()
		s.edit("handOver: false", "handOver: true")
		s.apply().exits(0, "Nothing to do.")

		s.writeLocal("shop/web.yaml", "a: b: c")
		s.set("Hosts", "sysctls: {vm.swappiness: 1}")
		s.apply().exits(1, "shop/web.yaml, document 1 is not YAML").ran("cp-1: node configure")
	})
}

func TestChartWaitsForDeadNode(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(2)
		s.addChart("agent", "values: {daemonSet: true, v: 1}")
		s.addChart("app", "values: {v: 1}, wait: false")
		s.apply().exits(0)
		s.Machines["worker-2"].Off = true
		s.edit("v: 1", "v: 2")
		s.apply().exits(1, "kube-system/agent has to wait", "these nodes are down: worker-2").ran("cp-1: node chart app")
		s.neverRan("node chart agent")
		s.markAbsent("worker-2")
		s.in.Lost = []string{"worker-2"}
		s.apply().exits(0).ran("cp-1: node remove worker-2", "cp-1: node chart agent")
	})
}

func TestUnreachableRepositoryStopsOnlyItsChart(t *testing.T) {
	server := serveCharts(t)
	s := newSite(t, "stacked")
	s.Instant = true
	s.addWorkers(2)
	s.apply().exits(0)
	s.markAbsent("worker-2")
	s.file += `charts: [{name: a, namespace: b, repository: "https://` + server.host + `", chart: one, version: 1.0.0}]` + "\n"
	s.apply().exits(1, "cannot get one 1.0.0").ran("cp-1: node remove worker-2")
}

func TestEndpointMovesBeforeChartsThatNameIt(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addChart("network", "values: {host: 10.0.0.100}")
		s.addChart("other", `values: {url: "https://10.0.0.100:16443", unrelated: 10.0.0.1001}`)
		s.apply().exits(0)
		s.Names["api.example.com"] = "10.0.0.100"
		s.edit("controlPlaneEndpoint: 10.0.0.100", "controlPlaneEndpoint: api.example.com")
		s.edit("host: 10.0.0.100", "host: api.example.com")
		s.apply().exits(0, "the chart other has the previous endpoint in url;").ran("cp-1: endpoint set", "worker-1: node refresh", "cp-1: node chart network")
	})
}

func TestCloudProviderComesFirst(t *testing.T) {
	for setting, order := range map[string][]string{
		"cloudProvider: cloud": {"cp-1: node chart cloud", "cp-1: kubectl apply", "cp-1: kubectl rollout", "cp-1: node chart app"},
		"":                     {"cp-1: kubectl apply", "cp-1: node chart cloud", "cp-1: kubectl rollout"},
	} {
		simulate(t, "single", func(s *site) {
			s.writeLocal("web.yaml", webManifest)
			s.edit("role: control-plane", "role: control-plane, nodeRegistration: {kubeletExtraArgs: [{name: cloud-provider, value: external}]}")
			s.set("Hosts", "manifests: [web.yaml]\n"+setting)
			s.addChart("app", "")
			s.addChart("cloud", "")
			s.apply().exits(0).ran(order...)
		})
	}
}

func TestFilesOfAnotherNetwork(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.input()
		s.Machines["worker-1"].CNIFiles = []string{"10-calico.conflist"}
		s.apply().exits(faults.CodeUnsafe, "worker-1", "/etc/cni/net.d/10-calico.conflist").unchanged()
		s.edit("podNetwork: flannel", "podNetwork: calico")
		s.addChart("calico", "")
		s.Machines["cp-2"].CNIFiles = []string{"10-a.conflist"}
		s.apply().exits(faults.CodeUnsafe, "cp-2: it has another pod network").unchanged()
		s.Machines["cp-2"].CNIFiles = nil
		s.apply().exits(0)
		s.saw(cluster.Reset(s.Context(), s.input())).exits(0, "leaves /etc/cni/net.d/10-calico.conflist on worker-1", "reboot")
	})
}

func TestFurtherPortsAreTried(t *testing.T) {
	simulate(t, "calico", func(s *site) {
		s.file = s.file[:strings.Index(s.file, "charts:")] + s.file[strings.Index(s.file, "\nhosts:")+1:]
		s.edit("podNetwork: calico\n", "")
		s.input()
		s.Machines["worker-1"].Closed = []firewall.Opening{"4789/udp", "5473/tcp"}
		s.apply().exits(faults.CodePreflight, "4789/udp from", "5473/tcp from").unchanged()
		s.Machines["worker-1"].Firewall = "ufw"
		s.apply().exits(0).ran("worker-1: node prepare phase firewall --open-firewall --open-port 4789/udp --open-port 5473/tcp")
	})
}

func TestLabelsThatOthersChange(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "roles: {worker: {labels: {tier: gold}}}")
		s.apply().exits(0)
		s.Nodes["worker-1"].Labels["tier"] = "tin"
		s.plan().exits(0, "overrides: someone has set the label tier of worker-1")

		labels := s.Nodes["cp-1"].Labels
		labels[corev1.LabelNodeExcludeBalancers] = ""
		s.set("Hosts", "runPodsOnControlPlanes: true")
		s.apply().exits(0)
		_, excluded := labels[corev1.LabelNodeExcludeBalancers]
		equal(s, "a control plane with pods is excluded from load balancers", false, excluded)
		labels[corev1.LabelNodeExcludeBalancers] = ""
		s.apply().exits(0, "Nothing to do.")
	})
}

func TestCheckDoesNotPassASilentHost(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["worker-1"].LoginError = fmt.Errorf("%w: no sshd", remote.ErrSilent)
		r, err := cluster.Check(s.Context(), s.input(), cluster.CheckOptions{Limit: time.Minute})
		noError(s, err)
		if r.Works || !strings.Contains(r.Problems[0].What, "worker-1, which does not answer") {
			s.Errorf("%+v", r.Problems)
		}
	})
}
