package spec

import (
	"net/netip"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
)

// The credentials with which API servers reach the etcd hosts, below the certificates directory.
const (
	EtcdCA         = "etcd/ca.crt"
	EtcdClientCert = "apiserver-etcd-client.crt"
	EtcdClientKey  = "apiserver-etcd-client.key"
)

// refuse reports the settings that are set, but cannot be shared by hosts.
func (l *loader) refuse(set map[string]bool) {
	for at, isSet := range set {
		if isSet {
			l.problem(at, "remove it", "is set by hactl cluster, for each host")
		}
	}
}

func (l *loader) readNodeDefaults(n config.Node) {
	l.refuse(map[string]bool{"nodeRegistration.name": n.Name != ""})
	if _, set := config.LastArg(n.KubeletArgs, "node-ip"); set {
		l.problem("nodeRegistration.kubeletExtraArgs", "remove it", "node-ip is the address of each host")
	}
}

func (l *loader) readInit(c *config.Init) {
	l.readNodeDefaults(c.Node)
	l.refuse(map[string]bool{
		"localAPIEndpoint.advertiseAddress": c.Local.Address.IsValid(),
		"bootstrapTokens":                   len(c.Tokens) > 0,
		"certificateKey":                    c.CertificateKey != "",
		"dryRun":                            c.DryRun,
	})
	if l.planeTaints = c.Node.Taints != nil; len(l.Hosts) == 1 && c.Node.Taints == nil { // pods have nowhere else to run
		c.Node.Taints = []corev1.Taint{}
	}
}

func (l *loader) readJoin(c *config.JoinNode) {
	l.readNodeDefaults(c.Node)
	l.refuse(map[string]bool{
		"discovery":    c.Discovery != config.Discovery{},
		"controlPlane": c.ControlPlane != nil,
		"dryRun":       c.DryRun,
	})
	// Validation requires a discovery. Join replaces it.
	c.Discovery = Invitation{Token: "000000.0000000000000000"}.discovery()
}

// readCluster checks that the cluster's configuration fits the hosts, and adds what follows from them.
func (l *loader) readCluster(c *config.Cluster) {
	if c.Version == "" || c.VersionIsLabel() {
		l.problem("kubernetesVersion", "write one such as v1.37.1",
			"must be an exact version, or each new release would start an upgrade")
	}
	if c.Datastore != nil && *c.Datastore == (config.Datastore{Type: config.EtcdStore}) {
		l.WantsEtcd, c.Datastore = true, nil
	}
	several := len(l.Present(ControlPlane)) > 1
	if c.ControlPlaneEndpoint.IsZero() && (several || len(l.Present(LoadBalancer)) > 0) {
		l.problem("controlPlaneEndpoint", "set it to a virtual address, or to that of a load balancer",
			"is required with several control planes or with load balancers")
	}
	if several && c.Datastore != nil && c.Datastore.Type == "sqlite" {
		l.problem("datastore.type", "set it to etcd; that also moves the data of a running cluster", "sqlite serves only one control plane")
	}
	if l.NamesPodNetwork() && len(c.Networking.PodSubnets) == 0 {
		c.Networking.PodSubnets = []netip.Prefix{netip.MustParsePrefix("10.244.0.0/16")}
	}
	l.LocalEtcd = c.Etcd.Local != nil
	l.addEtcdHosts(c)
	l.checkBalancers(c)
}

func (l *loader) addEtcdHosts(c *config.Cluster) {
	hosts := l.Present(Etcd)
	if len(hosts) == 0 {
		if l.EtcdVersion != "" {
			l.problem("software.etcd", "remove it; for stacked etcd, set etcd.local.imageTag", "is only for hosts with the role etcd")
		}
		return
	}
	if c.Etcd != (config.Etcd{}) || c.Datastore != nil {
		l.problem("etcd", "remove etcd and datastore, or those hosts; software.etcd names their version", "follows from the hosts with the role etcd")
		return
	}
	external := &config.ExternalEtcd{
		CAFile:   path.Join(config.DefaultCertsDir, EtcdCA),
		CertFile: path.Join(config.DefaultCertsDir, EtcdClientCert),
		KeyFile:  path.Join(config.DefaultCertsDir, EtcdClientKey),
	}
	for _, h := range hosts {
		if h.Address.IsValid() {
			external.Endpoints = append(external.Endpoints, h.EtcdURL())
		}
	}
	slices.Sort(external.Endpoints)
	c.Etcd.External = external
}

func (l *loader) checkBalancers(c *config.Cluster) {
	balancers, k := len(l.Present(LoadBalancer)), l.Keepalived
	if balancers > 0 && c.LoadBalancer != nil {
		l.problem("loadBalancer", "remove it, or the hosts with the role load-balancer",
			"runs load balancers on the control planes, but there are hosts for them")
	}
	if k.RouterID < 0 || k.RouterID > 255 {
		l.problem("keepalived.routerID", "", "%d is not 1 to 255", k.RouterID)
	}
	if _, err := netip.ParsePrefix(k.VirtualIP); err != nil && k.VirtualIP != "" {
		l.problem("keepalived.virtualIP", "write one such as 10.0.0.100/24",
			"%q is not an address with a prefix length", k.VirtualIP)
	}
	l.checkPorts(c)
	l.Cluster = *c
	if balancers > 1 && !c.ControlPlaneEndpoint.IsZero() && !l.HasVirtualIP() {
		l.problem("controlPlaneEndpoint", "use an address that no host has, or a name and keepalived.virtualIP",
			"several load balancers need a virtual address")
	}
}

// HasVirtualIP reports whether the endpoint leads to an address that no host owns, so that
// load balancer hosts need Keepalived.
func (s *Spec) HasVirtualIP() bool {
	address, err := netip.ParseAddr(s.Cluster.ControlPlaneEndpoint.Host)
	owns := func(h Host) bool { return h.Address == address }
	return s.Keepalived.VirtualIP != "" || err == nil && !slices.ContainsFunc(s.Hosts, owns)
}

// PinEtcd makes node prepare install the file's version on an etcd host.
func (s *Spec) PinEtcd(c *config.Cluster) {
	if s.EtcdVersion != "" {
		c.Etcd = config.Etcd{Local: &config.LocalEtcd{ImageTag: s.EtcdVersion, DataDir: config.DefaultEtcdDir}}
	}
}
