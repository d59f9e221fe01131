package check

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	bootstrap "k8s.io/cluster-bootstrap/token/api"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

const (
	dnsName     = "kube-dns"
	dnsSelector = "k8s-app=" + dnsName
	dnsPort     = 53
)

// survey is what the cluster has before the check.
type survey struct {
	nodes []corev1.Node
	// servers are the endpoints of Service default/kubernetes.
	servers discoveryv1.EndpointSlice
	// dns is the Service of cluster DNS, zero if it has another name or no address.
	dns netip.AddrPort
}

func (s *starter) survey(ctx context.Context) (*survey, error) {
	var nodes corev1.NodeList
	c := &survey{servers: discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Name: "kubernetes", Namespace: metav1.NamespaceDefault}}}
	api := &corev1.Service{ObjectMeta: c.servers.ObjectMeta}
	dns := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: dnsName, Namespace: metav1.NamespaceSystem}}
	info := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: bootstrap.ConfigMapClusterInfo, Namespace: metav1.NamespacePublic}}
	var group errgroup.Group
	group.Go(func() error { return s.api.List(ctx, &nodes, "", "") })
	for _, obj := range []kube.Object{&c.servers, api, dns, info} {
		group.Go(func() error {
			if err := s.api.Get(ctx, obj); !apierrors.IsNotFound(err) {
				return err
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, faults.CodeFailed.Fault("cannot read the cluster", err).With(
			faults.Here.Look("see what is wrong with the control plane", "hactl status"))
	}
	c.nodes, c.dns = nodes.Items, addressOf(dns, dnsPort)
	slices.SortFunc(c.nodes, func(a, b corev1.Node) int { return strings.Compare(a.Name, b.Name) })
	s.Setup.APIService, s.Setup.APIServers = addressOf(api, servicePort), c.apiServers()
	if published, err := clientcmd.Load([]byte(info.Data[bootstrap.KubeConfigKey])); err == nil {
		for _, cluster := range published.Clusters {
			s.Setup.Endpoint = hostPort(cluster.Server)
		}
	}
	s.Setup.NoDNS = s.whyNoDNS(ctx)
	return c, nil
}

// hostPort returns the address of a server, "" if that is not a URL.
func hostPort(server string) string {
	u, err := url.Parse(server)
	switch {
	case err != nil || !roster.IsHost(u.Hostname()):
		return ""
	case u.Port() == "":
		return u.Host + ":443"
	}
	return u.Host
}

// apiServers names each server after its node, or else by its address.
func (c *survey) apiServers() (list []Target) {
	if len(c.servers.Ports) == 0 || c.servers.Ports[0].Port == nil {
		return nil
	}
	for _, e := range c.servers.Endpoints {
		for _, a := range parseAddresses(e.Addresses...) {
			server := Target{Node: a.String(), Addresses: []netip.Addr{a}, Port: uint16(*c.servers.Ports[0].Port)}
			if i := slices.IndexFunc(c.nodes, func(n corev1.Node) bool { return slices.Contains(roster.Addresses(&n), a.String()) }); i >= 0 {
				server.Node = c.nodes[i].Name
			}
			list = append(list, server)
		}
	}
	return list
}

// chooseNodes returns the nodes that get a test pod, and reports those that cannot.
func (s *starter) chooseNodes() (chosen []corev1.Node, _ error) {
	all := s.cluster.nodes
	for _, name := range s.Only {
		if !slices.ContainsFunc(all, func(n corev1.Node) bool { return n.Name == name }) {
			return nil, faults.CodeUsage.Fault(fmt.Sprintf("the cluster has no node %q", name), nil).With(
				faults.Here.Look("list the nodes", "hactl status"))
		}
	}
	var peers []corev1.Node
	closed := map[string][]string{}
	for _, n := range all {
		if len(s.Only) > 0 && !slices.Contains(s.Only, n.Name) {
			if isLinux(n) && kube.NodeReady(n) {
				peers = append(peers, n)
			}
			continue
		}
		s.Setup.Nodes = append(s.Setup.Nodes, n.Name)
		switch path := (Path{Kind: PodStart, From: n.Name}); {
		case !isLinux(n):
			s.saw(path.with(Unchecked, "the node runs "+textfile.Foreign(operatingSystem(n))+", not Linux"))
		case isOff(n):
			s.saw(path.with(Broken, "the node is off, or its kubelet does not reach the API"))
		default:
			chosen = append(chosen, n)
			if why := closedToPods(n); why != "" && !s.OwnNode {
				closed[why] = append(closed[why], n.Name)
			}
		}
	}
	for why, names := range closed {
		s.Setup.Notes = append(s.Setup.Notes, fmt.Sprintf("ordinary pods do not go to %s: %s", report.Names(names, report.Most), why))
	}
	slices.Sort(s.Setup.Notes)
	if len(chosen) > 0 { // with two peers, one that is broken shows as such
		slices.SortStableFunc(peers, func(a, b corev1.Node) int { return s.rankAsPeer(b) - s.rankAsPeer(a) })
		chosen = append(chosen, peers[:min(len(peers), neighbors)]...)
	}
	return chosen, nil
}

// rankAsPeer prefers a node that can send traffic, and then a control plane, as those change least.
func (s *starter) rankAsPeer(n corev1.Node) int {
	if slices.Contains(s.Probed, n.Name) {
		return 2
	}
	if _, is := n.Labels[controlPlaneRole]; is {
		return 1
	}
	return 0
}

const controlPlaneRole = "node-role.kubernetes.io/control-plane"

func operatingSystem(n corev1.Node) string {
	return cmp.Or(n.Status.NodeInfo.OperatingSystem, n.Labels[corev1.LabelOSStable], "linux")
}

func isLinux(n corev1.Node) bool { return operatingSystem(n) == "linux" }

func isOff(n corev1.Node) bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionUnknown
	})
}

func (c *survey) isOff(node string) bool {
	return slices.ContainsFunc(c.nodes, func(n corev1.Node) bool { return n.Name == node && isOff(n) })
}

// closedToPods returns the taint that keeps ordinary pods away, other than that of a control plane.
func closedToPods(n corev1.Node) string {
	if n.Spec.Unschedulable {
		return "cordoned"
	}
	for _, taint := range n.Spec.Taints {
		if taint.Effect != corev1.TaintEffectPreferNoSchedule && taint.Key != controlPlaneRole && taint.Key != corev1.TaintNodeNotReady {
			return "taint " + textfile.Foreign(taint.ToString())
		}
	}
	return ""
}

func ready(p corev1.Pod) bool {
	return p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

func containerOf(p corev1.Pod, name string) corev1.ContainerStatus {
	for _, c := range p.Status.ContainerStatuses {
		if c.Name == name {
			return c
		}
	}
	return corev1.ContainerStatus{}
}

func podAddresses(p corev1.Pod) (list []netip.Addr) {
	for _, ip := range p.Status.PodIPs {
		list = append(list, parseAddresses(ip.IP)...)
	}
	return list
}
