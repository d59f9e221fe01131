package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config/release"
)

// Warnings returns what is valid but probably a mistake. A resolved configuration
// has more of them.
func (c *Init) Warnings() []Problem {
	v := &validator{}
	v.endpointWarnings(c)
	v.clusterWarnings(&c.Cluster)
	v.nodeNetworkWarnings(c)
	v.nodeWarnings(&c.Node)
	for i, t := range c.Tokens {
		same := func(other Token) bool { return t.Value != "" && tokenID(other) == tokenID(t) }
		if slices.IndexFunc(c.Tokens[:i], same) >= 0 {
			v.add(fmt.Sprintf("bootstrapTokens[%d].token", i), "give each token its own ID", "has the ID of an earlier token, and replaces it")
		}
	}
	return v.problems
}

func tokenID(t Token) string {
	id, _, _ := strings.Cut(t.Value.Reveal(), ".")
	return id
}

// endpointWarnings reports a control-plane endpoint that depends on one machine.
func (v *validator) endpointWarnings(c *Init) {
	host := c.Cluster.ControlPlaneEndpoint.Host
	if host == "" {
		return
	}
	addr, err := netip.ParseAddr(host)
	own := err == nil && addr == c.Local.Address
	named := host == c.Node.Name || host == c.Node.Hostname
	if own || named {
		v.add("controlPlaneEndpoint", "use the address of a load balancer, or a virtual one",
			"%s is this node's own address: the cluster is not highly available, and is unreachable when this node is down", host)
	} else if err == nil && addr.IsLoopback() {
		v.add("controlPlaneEndpoint", "use the address of a load balancer, or a virtual one", "%s is another machine on each node", host)
	}
}

// sanWarnings reports names that are probably mistyped addresses.
func (v *validator) sanWarnings(field string, list []string) {
	for i, s := range list {
		if _, err := netip.ParseAddr(s); err != nil && allDigitsAndDots(strings.TrimPrefix(s, "*.")) {
			v.add(fmt.Sprintf("%s[%d]", field, i), "", "%q looks like an IP address, but is not one; it is written to the certificate as a DNS name", s)
		}
	}
}

func (v *validator) clusterWarnings(c *Cluster) {
	v.validityWarnings(c)
	if x := c.Etcd.External; x != nil {
		v.externalWarnings(x)
	}
	for _, p := range append(slices.Clone(c.Networking.ServiceSubnets), c.Networking.PodSubnets...) {
		if siteLocal := netip.MustParsePrefix("fec0::/10"); p.Overlaps(siteLocal) {
			v.add("networking", "use a range of fd00::/8", "%s has site-local addresses, which RFC 3879 has deprecated", p)
		}
	}
	v.networkWarnings(c)
	if n := c.NodeCapacity(); n > 0 && n < haNodes {
		v.add(podPath, "use a larger range, such as 10.244.0.0/16", "%s has room for only %d nodes", Join(c.Networking.PodSubnets), n)
	}
	v.sanWarnings("apiServer.certSANs", c.APIServerSANs)
	if l := c.Etcd.Local; l != nil {
		v.sanWarnings("etcd.local.serverCertSANs", l.ServerCertSANs)
		v.sanWarnings("etcd.local.peerCertSANs", l.PeerCertSANs)
	}
	repositories := []struct{ field, value string }{
		{"imageRepository", c.ImageRepository}, {"dns.imageRepository", c.DNS.ImageRepository},
	}
	if l := c.Etcd.Local; l != nil {
		repositories = append(repositories, struct{ field, value string }{"etcd.local.imageRepository", l.ImageRepository})
	}
	for _, r := range repositories {
		if r.value == "k8s.gcr.io" || strings.HasPrefix(r.value, "k8s.gcr.io/") {
			v.add(r.field, "use "+DefaultImageRepository, "k8s.gcr.io has been frozen since April 2023 and does not have the images of this version")
		}
	}
	if c.FeatureGates["RootlessControlPlane"] {
		v.add("featureGates.RootlessControlPlane", "remove it; user namespaces of pods (spec.hostUsers) replace it", "is deprecated and will be removed (kubeadm v1.37, features/features.go)")
	}
	if release.TooNew(c.Version) {
		v.add("kubernetesVersion", "use a newer hactl", "%s is newer than the %s that this hactl is made for", c.Version, release.Newest().Version)
	}
	v.kubeletWarnings(c)
	v.kubeProxyWarnings(c)
}

func (v *validator) validityWarnings(c *Cluster) {
	const longest, longestCA = 365 * 24 * time.Hour, 10 * 365 * 24 * time.Hour
	if c.CertificateValidity > longest {
		v.add("certificateValidityPeriod", "", "%s is longer than the recommended %s", c.CertificateValidity, longest)
	}
	if c.CAValidity > longestCA {
		v.add("caCertificateValidityPeriod", "", "%s is longer than the recommended %s", c.CAValidity, longestCA)
	}
	if c.CertificateValidity > c.CAValidity {
		v.add("certificateValidityPeriod", "", "%s is longer than the %s of the CA, but a certificate cannot outlive its CA", c.CertificateValidity, c.CAValidity)
	}
}

// externalWarnings reports an even number of members: n members tolerate the loss
// of (n-1)/2, so that one member less would do.
func (v *validator) externalWarnings(x *ExternalEtcd) {
	n := len(x.Endpoints)
	if n > 0 && n%2 == 0 {
		v.add("etcd.external.endpoints", fmt.Sprintf("use %d or %d", n-1, n+1),
			"%d members tolerate the loss of %d, the same as %d members", n, (n-1)/2, n-1)
	}
	for i, e := range x.Endpoints {
		if slices.Contains(x.Endpoints[:i], e) {
			v.add(fmt.Sprintf("etcd.external.endpoints[%d]", i), "", "%s is given twice", e)
		}
	}
}

func (v *validator) nodeWarnings(n *Node) {
	for i, t := range n.Taints {
		if t.Key == "node-role.kubernetes.io/master" {
			v.add(fmt.Sprintf("nodeRegistration.taints[%d].key", i), "use "+ControlPlaneRole, "%s has no meaning since Kubernetes v1.25", t.Key)
		}
	}
	if strings.HasSuffix(n.CRISocket, "dockershim.sock") {
		v.add("nodeRegistration.criSocket", "remove it to detect the runtime", "dockershim was removed in Kubernetes v1.24")
	}
}

// The paths of component configurations begin with their kinds, because they are
// separate documents.
const (
	kubeletPath   = "KubeletConfiguration."
	kubeProxyPath = "KubeProxyConfiguration."
)

// kubeletWarnings compares the user's settings with what the cluster needs
// (kubeadm v1.37, componentconfigs/kubelet.go).
func (v *validator) kubeletWarnings(c *Cluster) {
	if !c.KubeletGiven {
		return
	}
	needs := Cluster{Networking: c.Networking, CertificatesDir: c.CertificatesDir}
	needs.defaultKubelet()
	got, want := &c.Kubelet, &needs.Kubelet
	v.recommend(kubeletPath+"staticPodPath", got.StaticPodPath, want.StaticPodPath)
	if !c.DNS.Disabled {
		v.recommend(kubeletPath+"clusterDNS", strings.Join(got.ClusterDNS, ","), strings.Join(want.ClusterDNS, ","))
	}
	v.recommend(kubeletPath+"clusterDomain", got.ClusterDomain, want.ClusterDomain)
	v.recommend(kubeletPath+"authentication.x509.clientCAFile", got.Authentication.X509.ClientCAFile, want.Authentication.X509.ClientCAFile)
	v.recommend(kubeletPath+"authentication.anonymous.enabled", text(got.Authentication.Anonymous.Enabled), text(want.Authentication.Anonymous.Enabled))
	v.recommend(kubeletPath+"authentication.webhook.enabled", text(got.Authentication.Webhook.Enabled), text(want.Authentication.Webhook.Enabled))
	v.recommend(kubeletPath+"authorization.mode", string(got.Authorization.Mode), string(want.Authorization.Mode))
	v.recommend(kubeletPath+"healthzBindAddress", got.HealthzBindAddress, want.HealthzBindAddress)
	v.recommend(kubeletPath+"healthzPort", text(got.HealthzPort), text(want.HealthzPort))
	v.recommend(kubeletPath+"readOnlyPort", fmt.Sprint(got.ReadOnlyPort), fmt.Sprint(want.ReadOnlyPort))
}

func (v *validator) kubeProxyWarnings(c *Cluster) {
	if !c.KubeProxyGiven {
		return
	}
	p := &c.KubeProxy
	if a, err := netip.ParseAddr(p.BindAddress); p.BindAddress != "" && err != nil {
		v.add(kubeProxyPath+"bindAddress", "use 0.0.0.0 or ::", "%q is not an IP address", p.BindAddress)
	} else if err == nil && !a.IsUnspecified() {
		v.add(kubeProxyPath+"bindAddress", "use 0.0.0.0 or ::", "%s: the recommended address is the unspecified one", a)
	}
	if pods := Join(c.Networking.PodSubnets); pods != "" && p.ClusterCIDR != "" {
		v.recommend(kubeProxyPath+"clusterCIDR", p.ClusterCIDR, pods)
	}
	v.recommend(kubeProxyPath+"clientConnection.kubeconfig", p.ClientConnection.Kubeconfig, kubeProxyKubeconfig)
	if p.Mode == "ipvs" {
		v.add(kubeProxyPath+"mode", "use nftables, or iptables for old kernels", "ipvs is deprecated since Kubernetes v1.35")
	}
}

func (v *validator) recommend(field, got, want string) {
	if got != "" && got != want {
		v.add(field, "", "is %s, but the cluster is configured for %s", got, want)
	}
}

func text[T any](p *T) string {
	if p == nil {
		return ""
	}
	return fmt.Sprint(*p)
}

// Warnings returns what is valid but probably a mistake.
func (j *JoinNode) Warnings() []Problem {
	v := &validator{}
	v.nodeWarnings(&j.Node)
	if t := j.Discovery.Token; t != nil && t.UnsafeSkipCAVerification && len(t.CACertHashes) == 0 {
		v.add("discovery.bootstrapToken.unsafeSkipCAVerification", "set caCertHashes", "anyone on the network who has the token can impersonate the cluster")
	}
	return v.problems
}
