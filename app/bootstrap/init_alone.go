package bootstrap

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
)

// clusterFlags copy the setting of each flag that describes the cluster.
var clusterFlags = map[string]func(to, from *config.Cluster){
	"apiserver-cert-extra-sans":     func(to, from *config.Cluster) { to.APIServerSANs = from.APIServerSANs },
	"apiserver-extra-args":          func(to, from *config.Cluster) { to.APIServer.ExtraArgs = from.APIServer.ExtraArgs },
	"cert-dir":                      func(to, from *config.Cluster) { to.CertificatesDir = from.CertificatesDir },
	"control-plane-endpoint":        func(to, from *config.Cluster) { to.ControlPlaneEndpoint = from.ControlPlaneEndpoint },
	"controller-manager-extra-args": func(to, from *config.Cluster) { to.ControllerManager.ExtraArgs = from.ControllerManager.ExtraArgs },
	"datastore":                     copyDatastore,
	"datastore-cafile":              copyDatastore,
	"datastore-certfile":            copyDatastore,
	"datastore-endpoint":            copyDatastore,
	"datastore-keyfile":             copyDatastore,
	"datastore-password-file":       copyDatastore,
	"datastore-user":                copyDatastore,
	"etcd-cafile":                   copyEtcd,
	"etcd-certfile":                 copyEtcd,
	"etcd-endpoints":                copyEtcd,
	"etcd-keyfile":                  copyEtcd,
	"feature-gates":                 func(to, from *config.Cluster) { to.FeatureGates = from.FeatureGates },
	"image-repository":              func(to, from *config.Cluster) { to.ImageRepository = from.ImageRepository },
	"kubernetes-version":            func(to, from *config.Cluster) { to.Version = from.Version },
	"pod-network-cidr":              func(to, from *config.Cluster) { to.Networking.PodSubnets = from.Networking.PodSubnets },
	"scheduler-extra-args":          func(to, from *config.Cluster) { to.Scheduler.ExtraArgs = from.Scheduler.ExtraArgs },
	"virtual-ip":                    copyBalancer,
	"virtual-ip-interface":          copyBalancer,
	"virtual-ip-unicast":            copyBalancer,
	"virtual-router-id":             copyBalancer,
	"api-balancer":                  func(to, from *config.Cluster) { to.APIBalancer = from.APIBalancer },
	"renew-certs":                   func(to, from *config.Cluster) { to.RenewCertificates = from.RenewCertificates },
	"service-cidr":                  func(to, from *config.Cluster) { to.Networking.ServiceSubnets = from.Networking.ServiceSubnets },
	"service-dns-domain":            func(to, from *config.Cluster) { to.Networking.DNSDomain = from.Networking.DNSDomain },
}

// copyEtcd is for the flags that together describe etcd.
func copyEtcd(to, from *config.Cluster) { to.Etcd = from.Etcd }

// copyDatastore is for the flags that together describe the datastore.
func copyDatastore(to, from *config.Cluster) { to.Datastore = from.Datastore }

// copyBalancer is for the flags that together describe the load balancer.
func copyBalancer(to, from *config.Cluster) {
	to.LoadBalancer = vrrp.Complete(from.LoadBalancer, to.LoadBalancer)
}

// completeAlone gives a phase that runs alone the settings that its flags do not
// set: of the node, from what runs here or else from the record of the run before;
// of the cluster, from the cluster itself.
// Otherwise a phase that gets half of the settings would undo the other half.
// Where none of these exists yet, the defaults apply.
func completeAlone(ctx context.Context, m *app.Machine, in InitInput, notify func(workflow.Event)) {
	if len(in.Only) == 0 || in.SetFlags == nil {
		return
	}
	c := in.Config
	completeNode(m, in)
	completeServer(ctx, m, in)
	name := kubeletconf.NodeName(ctx, m.Host)
	registered := name != ""
	if registered && !slices.Contains(in.SetFlags, "node-name") {
		c.Node.Name = name
	}
	live := liveCluster(ctx, m, in, registered)
	if live == nil {
		if registered {
			notify(m.Warning("the cluster's configuration could not be read, so settings without a flag have their defaults, " +
				"including the version, the endpoint and the subnets; to use other values, pass --config"))
		}
		return
	}
	for _, flag := range in.SetFlags {
		if take := clusterFlags[flag]; take != nil {
			take(live, &c.Cluster)
		}
	}
	// A user who names an addon wants it.
	live.DNS.Disabled = live.DNS.Disabled && !slices.Contains(in.Only, "addon/coredns")
	live.ProxyDisabled = live.ProxyDisabled && !slices.Contains(in.Only, "addon/kube-proxy")
	c.Cluster = *live
}

// completeNode takes over what the record says of the node.
func completeNode(m *app.Machine, in InitInput) {
	if m.Record == nil || m.Record.Use != nodefiles.UseInit {
		return
	}
	c := in.Config
	recorded := func(flag, setting string) string {
		if slices.Contains(in.SetFlags, flag) {
			return ""
		}
		return m.Record.Config["initConfiguration."+setting]
	}
	if name := recorded("node-name", "nodeRegistration.name"); name != "" {
		c.Node.Name = name
	}
	if socket := recorded("cri-socket", "nodeRegistration.criSocket"); socket != "" {
		c.Node.CRISocket = socket
	}
	if a, err := netip.ParseAddr(recorded("apiserver-advertise-address", "localAPIEndpoint.advertiseAddress")); err == nil {
		c.Local.Address = a
	}
	if n, err := strconv.ParseUint(recorded("apiserver-bind-port", "localAPIEndpoint.bindPort"), 10, 16); err == nil {
		c.Local.Port = uint16(n)
	}
}

// completeServer takes over the address and port of this node's API server, whichever command or
// tool set it up. An address that the machine no longer has is ignored.
func completeServer(ctx context.Context, m *app.Machine, in InitInput) {
	server, err := netip.ParseAddrPort(strings.TrimPrefix(ownServer(ctx, m.Host), "https://"))
	if err != nil || !server.Addr().IsGlobalUnicast() {
		return
	}
	if !slices.Contains(in.SetFlags, "apiserver-bind-port") {
		in.Config.Local.Port = server.Port()
	}
	if slices.Contains(in.SetFlags, "apiserver-advertise-address") {
		return
	}
	own, err := m.Addresses()
	if err != nil || slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Addr() == server.Addr() }) {
		in.Config.Local.Address = server.Addr()
	}
}

// ownServer returns the URL of this node's API server, or "". If its manifest is lost, the
// scheduler's kubeconfig has it, unless that names the endpoint like admin.conf.
func ownServer(ctx context.Context, files host.Files) string {
	if server := staticpods.ServerURL(ctx, files); server != "" {
		return server
	}
	serverOf := func(name string) string {
		if conf, err := nodefiles.ReadKubeconfig(ctx, files, nodefiles.Conf(name)); err == nil && conf.Cluster != nil {
			return conf.Cluster.Server
		}
		return ""
	}
	if server, endpoint := serverOf("scheduler.conf"), serverOf("admin.conf"); endpoint != "" && server != endpoint {
		return server
	}
	return ""
}

// liveCluster is the configuration that the cluster of this node has, nil if it cannot be read.
// A registered node asks the endpoint if its own API server does not answer.
func liveCluster(ctx context.Context, m *app.Machine, in InitInput, registered bool) *config.Cluster {
	files := app.Kubeconfigs(in.Kubeconfig, app.InitKubeconfigs)
	if !nodefiles.Any(ctx, m.Host, files...) {
		return nil
	}
	if in.Kubeconfig != "" {
		return askCluster(ctx, m.DialAPI(m.Host, "", files))
	}
	local := in.Config.Local
	if !local.Address.IsValid() {
		address, err := m.Address()
		if err != nil {
			return nil // CompleteInit reports it
		}
		local.Address = address
	}
	cluster := askCluster(ctx, m.DialAPI(m.Host, local.URL(), files))
	// A load balancer may still send a connection to this node.
	for try := 0; cluster == nil && registered && try < endpointTries; try++ {
		cluster = askCluster(ctx, m.DialAPI(m.Host, "", files))
	}
	return cluster
}

const endpointTries = 3

// askCluster returns nil unless the API answers with the cluster's configuration. A busy server is
// waited for, because the phase would otherwise write defaults to a running cluster.
func askCluster(ctx context.Context, api kube.API) *config.Cluster {
	if kube.Confirm(ctx, api).State != kube.Ready {
		return nil
	}
	cluster, _, err := publish.FetchJoin(ctx, api, wait.Busy)
	if err != nil {
		return nil
	}
	if err := publish.FetchOwn(ctx, api, wait.Busy, cluster); err != nil {
		return nil
	}
	return cluster
}
