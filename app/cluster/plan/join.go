package plan

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/controlplane/flagcheck"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// Kubectl returns a command line for kubectl on a control plane. It uses that host's own API
// server, because a load balancer may not have noticed a new one yet.
func Kubectl(s *spec.Spec, h spec.Host, args ...string) []string {
	return slices.Concat([]string{"kubectl"}, args,
		[]string{"--kubeconfig", config.KubernetesDir + "/admin.conf", "--server", s.APIServer(h).URL()})
}

// kubectl drafts a step that runs kubectl on the lead.
func (b *builder) kubectl(args ...string) draft {
	return command(b.lead, Kubectl(b.Spec, b.lead, args...)...)
}

// FieldManager is the name under which the API server knows what hactl cluster has applied.
const FieldManager = "hactl-cluster"

// apply drafts a step that applies the manifest on its standard input.
func (b *builder) apply(flags ...string) draft {
	return b.kubectl(slices.Concat([]string{"apply", "--server-side", "--field-manager", FieldManager}, flags, []string{"--filename", "-"})...)
}

// join adds hosts to the cluster. The lead installs flannel at the same time. Then all nodes get
// their labels and taints.
func (b *builder) join(cluster *config.Cluster, hosts []spec.Host) {
	b.Endpoint = b.joinEndpoint(cluster)
	b.deleteLeftTokens(b.State)
	if len(hosts) == 0 {
		b.add(step.Stage{Name: "pod network", Pace: step.Serial}, b.flannel(cluster))
		b.labelNodes(nil)
		return
	}
	b.admit(hosts, b.flannel(cluster))
	b.labelNodes(hosts)
	b.joining = hosts
	if b.hasPodNetwork() {
		b.awaitJoined()
	}
}

func (b *builder) joinEndpoint(cluster *config.Cluster) config.HostPort {
	return (&config.Init{Cluster: *cluster, Local: b.Spec.APIServer(b.lead)}).Endpoint()
}

func joinCommand(h spec.Host) step.Step {
	return hactl(h, "join", "--config", "-", "--skip-check").does(step.AddsNode)
}

// toleratesProbes reports whether a control plane that joins and fails its probes must not stop the plan: that is a
// rescue, or the cluster has such a setting, which only a later stage can remove.
func (b *builder) toleratesProbes() bool {
	if b.Intent.Rescues() {
		return true
	}
	running := b.State.Cluster
	if running == nil || running.Config == nil {
		return false
	}
	return len(flagcheck.NewServerProblems(&config.Init{Cluster: *running.Config, Local: b.Spec.APIServer(b.lead)}, b.copyOnLead)) > 0
}

// admit lets hosts join, with a token that exists only meanwhile. Other tasks run beside the joins.
func (b *builder) admit(hosts []spec.Host, beside ...step.Task) {
	if len(hosts) == 0 {
		return
	}
	joins := tasks(hosts, "not in the cluster yet", func(h spec.Host) []step.Step {
		b.checkKubeVIP(h)
		b.setJoined(h)
		join := joinCommand(h)
		if h.Role == spec.ControlPlane && b.toleratesProbes() {
			join = b.ignoring(h, join, flagcheck.ProbesCheck)
		}
		join.Path = spec.DiscoveryFile
		join = join.As(step.Join).Muting(b.evenForNow(spec.ControlPlane))
		return slices.Concat([]step.Step{join}, b.restoreAfterJoin(h), b.serveLoopback(h))
	})
	token := hactl(b.lead, "token", "create", "--ttl", "2h", "--description", tokenDescription).does(step.WritesObjects)
	if slices.ContainsFunc(hosts, func(h spec.Host) bool { return h.Role == spec.ControlPlane }) {
		token = token.With("--control-plane")
		if c := b.State.Cluster; c != nil && c.Status.Uploaded.There {
			b.note("the uploaded certificates get a new key, so earlier keys and shared secrets join no more control planes")
		}
	}
	b.add(step.Stage{Name: "create token", Pace: step.Serial, OnFailure: step.SpareWorkers},
		task(b.lead, "new nodes need a token", token.As(step.Invite)))
	b.add(step.Stage{Name: "join", Pace: step.Parallel, OnFailure: step.SpareWorkers}, slices.Concat(beside, joins)...)
	b.add(step.Stage{Name: "delete token", Pace: step.Serial, OnFailure: step.CleanUp},
		task(b.lead, "the joins have ended", hactl(b.lead, "token", "delete").does(step.WritesObjects).As(step.Revoke)))
}

// serveLoopback gives a new worker a local balancer if kube-proxy expects one that joins do not
// install, such as kubespray's nginx.
func (b *builder) serveLoopback(h spec.Host) []step.Step {
	server := view.ServerOf(b.Now().ProxyServer)
	address, _ := netip.ParseAddr(server.Host)
	isLocal := address.IsLoopback() || server.Host == "localhost"
	if h.Role != spec.Worker || !isLocal || b.Now().Config.APIBalancer == config.LocalBalancer {
		return nil
	}
	return []step.Step{hactl(h, "lb", "agent", "install", "--bind-port", fmt.Sprint(server.Port)).does(step.RestartsServices)}
}

// evenForNow returns the code of the warning about an even number of etcd members, unless that will stay so.
func (b *builder) evenForNow(members spec.Role) string {
	if len(b.Spec.Present(members))%2 == 0 {
		return ""
	}
	return nodeinfo.WarnEvenMembers
}

// flannel returns the task that installs hactl's own pod network, if that is missing.
func (b *builder) flannel(cluster *config.Cluster) step.Task {
	t := task(b.lead, "the cluster lacks the pod network")
	if name := b.Spec.PodNetwork; name != "" && b.Now().Flannel == "" {
		// Without a file, the phase would take defaults if a join made the API unready for a moment.
		c := b.Spec.Init(b.lead)
		c.Cluster = *cluster
		s := hactl(b.lead, "init", "phase", "pod-network", "--pod-network", name, "--config", "-").does(step.AffectsPods)
		if version := b.Spec.Versions[nodeinfo.Flannel]; version != "" {
			s = s.With("--flannel-version", version)
		}
		if b.Spec.Routes != "" {
			s = s.With(routesFlag, string(b.Spec.Routes))
		}
		if !b.isNode(b.lead) && len(b.publicNodes([]spec.Host{b.lead})) > 0 { // the plan has said it
			s = s.Muting(nodeinfo.WarnPublicFlannel)
		}
		s = s.Changing(step.Change{Kind: step.Adds, What: "pod network", To: name})
		s = b.withPolicies(s)
		t.Steps = []step.Step{s.Reading(b.encoded(kubeadm.EncodeInit(c)))}
	}
	return t
}

// awaitJoined waits until the new nodes are Ready.
func (b *builder) awaitJoined() {
	if len(b.joining) > 0 {
		b.add(step.Stage{Name: "wait", Pace: step.Serial, Needs: b.networkAddons},
			task(b.lead, "hosts have joined", watch(b.lead, step.Await, names(b.joining))))
	}
	b.joining = nil
}

// hasPodNetwork reports whether new nodes are known to become Ready without further addons.
func (b *builder) hasPodNetwork() bool {
	return b.Spec.PodNetwork != "" || slices.ContainsFunc(b.Now().Status.Nodes.Items, func(n health.Node) bool { return n.Ready })
}

// mayGetPodNetwork also counts the addons of the file.
func (b *builder) mayGetPodNetwork() bool {
	return b.hasPodNetwork() || len(b.Spec.Manifests)+len(b.Spec.Charts) > 0
}

func (b *builder) publicNodes(hosts []spec.Host) []spec.Host {
	return where(hosts, func(h spec.Host) bool { return b.Spec.PodNetwork != "" && vxlanguard.IsPublic(h.Address) })
}
