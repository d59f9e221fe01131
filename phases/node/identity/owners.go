package identity

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/kube"
)

// addressesName is the ConfigMap with the hosts in each node's serving certificate.
const addressesName = "hactl-node-addresses"

// owners knows to whom hosts, which are names and addresses, belong. The CA of the kubelets is also
// that of the API servers, and a kubelet can write any host into its Node. So what it reports
// counts only for a host to which nothing else has a claim.
type owners struct {
	api     kube.API
	cluster *config.Cluster
	nodes   map[string]*corev1.Node
	// reporters are the names of the Nodes that list a host.
	reporters map[string][]string
	// servers are the hosts and wildcards under which clients reach the API servers or etcd.
	servers []string
	granted *corev1.ConfigMap
}

func readOwners(ctx context.Context, api kube.API, cluster *config.Cluster) (*owners, error) {
	o := &owners{
		api: api, cluster: cluster, nodes: map[string]*corev1.Node{}, reporters: map[string][]string{},
		granted: &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: addressesName}},
	}
	if err := api.Get(ctx, o.granted); err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("read ConfigMap kube-system/%s: %w", addressesName, err)
	}
	nodes := &corev1.NodeList{}
	pods, err := roster.Pods(ctx, api, roster.APIServer)
	if err := errors.Join(err, api.List(ctx, nodes, "", "")); err != nil {
		return nil, fmt.Errorf("read the addresses of the nodes: %w", err)
	}
	for i, n := range nodes.Items {
		o.nodes[n.Name] = &nodes.Items[i]
		for _, a := range n.Status.Addresses {
			host := canonical(a.Address)
			o.reporters[host] = append(o.reporters[host], n.Name)
		}
	}
	o.servers = serverHosts(cluster, pods)
	return o, nil
}

func serverHosts(c *config.Cluster, apiServers []corev1.Pod) []string {
	hosts := append([]string{c.ControlPlaneEndpoint.Host}, c.APIServerSANs...)
	if c.LoadBalancer != nil {
		hosts = append(hosts, c.LoadBalancer.VirtualIP.String())
	}
	var urls []string
	for _, p := range apiServers {
		urls = append(urls, "https://"+p.Annotations[roster.APIServerAddress])
	}
	if x := c.Etcd.External; x != nil {
		urls = append(urls, x.Endpoints...)
	}
	for _, text := range urls {
		if u, err := url.Parse(text); err == nil {
			hosts = append(hosts, u.Hostname())
		}
	}
	for i := range hosts {
		hosts[i] = canonical(hosts[i])
	}
	return hosts
}

// canonical spells alike the hosts that a TLS client treats alike.
func canonical(host string) string {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap().String()
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

func isDNSName(name string) bool {
	_, err := netip.ParseAddr(name)
	return err != nil && len(validation.IsDNS1123Subdomain(name)) == 0
}

func (o *owners) holds(node, host string) bool {
	return slices.Contains(strings.Fields(o.granted.Data[node]), host)
}

func (o *owners) isControlPlane(node string) bool {
	_, labeled := o.nodes[node].Labels[config.ControlPlaneRole]
	return labeled
}

// objection returns why only an administrator may approve a request, or "".
func (o *owners) objection(r servingRequest) string {
	if o.nodes[r.node] == nil {
		return "the cluster has no such node"
	}
	if n := len(r.hosts()); n == 0 || n > maxHosts {
		return fmt.Sprintf("it asks for %d names and addresses instead of 1 to %d", n, maxHosts)
	}
	for i, host := range r.hosts() {
		why := o.conflict(r.node, host)
		switch {
		case why != "":
		case i < len(r.names):
			why = o.foreignName(r.node, host)
		default:
			why = o.foreignAddress(host)
		}
		if why != "" {
			return fmt.Sprintf("%.253q %s", host, why)
		}
	}
	return ""
}

// conflict returns who else has a claim to a host. The configuration comes first, then the names of
// nodes, the control planes, and the node that was granted the host.
func (o *owners) conflict(node, host string) string {
	matches := func(pattern string) bool {
		matched, _ := path.Match(pattern, host)
		return matched
	}
	switch {
	case !slices.Contains(o.reporters[host], node):
		return "is not in the status of its Node"
	case !o.isControlPlane(node) && slices.ContainsFunc(o.servers, matches):
		return "belongs to the API servers or etcd"
	case isDNSName(host) && host == node:
		return ""
	case isDNSName(host) && o.nodes[host] != nil:
		return "is the name of another node"
	}
	for _, other := range o.reporters[host] {
		wins := o.holds(node, host)
		if o.isControlPlane(node) != o.isControlPlane(other) {
			wins = o.isControlPlane(node)
		}
		if other != node && !wins {
			return "is also reported by node " + other
		}
	}
	return ""
}

func (o *owners) foreignName(node, name string) string {
	switch {
	case !isDNSName(name):
		return "is not the DNS name of one host"
	case slices.Contains([]string{"localhost", "kubernetes", "kubernetes.default"}, name),
		strings.HasSuffix(name, ".svc"), strings.HasSuffix(name, ".svc."+o.cluster.Networking.DNSDomain):
		return "is reserved for the API servers and Services"
	case name != node && !o.holds(node, name):
		return "is not the name of the node"
	}
	return ""
}

func (o *owners) foreignAddress(address string) string {
	ip, err := netip.ParseAddr(address)
	switch {
	case err != nil || !ip.IsGlobalUnicast():
		return "is not the address of one host"
	case slices.ContainsFunc(o.cluster.Networking.ServiceSubnets, func(p netip.Prefix) bool { return p.Contains(ip) }):
		return "is in the range of Services"
	}
	return ""
}

// record notes the hosts of a certificate as its node's alone, and forgets deleted nodes.
func (o *owners) record(ctx context.Context, r servingRequest) error {
	hosts := r.hosts()
	if o.nodes[r.node] == nil || len(hosts) > maxHosts {
		return nil
	}
	hosts = slices.DeleteFunc(hosts, func(h string) bool { return !roster.IsHost(h) || !slices.Contains(o.reporters[h], r.node) })
	next := o.granted.DeepCopy()
	next.Data = map[string]string{}
	for node, text := range o.granted.Data {
		if o.nodes[node] != nil {
			kept := slices.DeleteFunc(strings.Fields(text), func(h string) bool { return slices.Contains(hosts, h) })
			next.Data[node] = strings.Join(kept, " ")
		}
	}
	next.Data[r.node] = strings.Join(hosts, " ")
	if maps.Equal(next.Data, o.granted.Data) {
		return nil
	}
	write := o.api.Update
	if next.ResourceVersion == "" {
		write = o.api.Create
	}
	if err := write(ctx, next); err != nil {
		return fmt.Errorf("write ConfigMap kube-system/%s: %w", addressesName, err)
	}
	o.granted = next
	return nil
}
