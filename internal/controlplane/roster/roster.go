// Package roster says who the control planes and etcd members of the cluster
// are, as far as the API can be trusted.
//
// A kubelet may create mirror pods in kube-system with any label and
// annotation, and a bootstrap token is enough to become a kubelet. So a pod
// counts only if its node carries the control-plane label, which a kubelet
// cannot give to itself (kubernetes v1.37, plugin/pkg/admission/noderestriction).
package roster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

// The annotations in which static pods publish where they serve (kubeadm
// v1.37, constants/constants.go).
const (
	ClientURLs       = "kubeadm.kubernetes.io/etcd.advertise-client-urls"
	APIServerAddress = "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"
)

// The components that run as static pods of control planes.
const (
	Etcd      = "etcd"
	APIServer = "kube-apiserver"
)

// Nodes lists the control-plane nodes.
func Nodes(ctx context.Context, api kube.API) ([]corev1.Node, error) {
	list := &corev1.NodeList{}
	err := api.List(ctx, list, "", config.ControlPlaneRole)
	return list.Items, err
}

// Pods lists the pods of a component that run on control-plane nodes. An
// empty component selects all of them.
func Pods(ctx context.Context, api kube.API, component string) ([]corev1.Pod, error) {
	selector := "tier=control-plane"
	if component != "" {
		selector = "component=" + component
	}
	list := &corev1.PodList{}
	if err := api.List(ctx, list, metav1.NamespaceSystem, selector); err != nil || len(list.Items) == 0 {
		return nil, err
	}
	nodes, err := Nodes(ctx, api)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list.Items, func(p corev1.Pod) bool {
		return !slices.ContainsFunc(nodes, func(n corev1.Node) bool { return n.Name == p.Spec.NodeName })
	}), nil
}

// Tag returns the tag of an image, which is the version of the program in it, or "".
func Tag(image string) string {
	image, _, _ = strings.Cut(image, "@")
	_, tag, _ := strings.Cut(image[strings.LastIndex(image, "/")+1:], ":")
	return tag
}

// EtcdURLs returns the client URLs that the etcd pods among the given ones
// publish, each once. A URL that is not https, or whose host is neither a DNS
// name nor an address, is left out.
func EtcdURLs(pods []corev1.Pod) []string {
	var urls []string
	for _, p := range pods {
		if p.Labels["component"] != Etcd {
			continue
		}
		for u := range strings.SplitSeq(p.Annotations[ClientURLs], ",") {
			if trusted(u) && !slices.Contains(urls, u) {
				urls = append(urls, u)
			}
		}
	}
	return urls
}

// Members returns the client URLs of the etcd members: those that the pods on
// control-plane nodes publish or, if there are none, where etcd usually
// listens on these nodes. The node with the name without is left out as long
// as there are others.
func Members(ctx context.Context, api kube.API, without string) ([]string, error) {
	pods, err := Pods(ctx, api, Etcd)
	if err != nil {
		return nil, err
	}
	others := slices.DeleteFunc(slices.Clone(pods), func(p corev1.Pod) bool { return p.Spec.NodeName == without })
	for _, list := range [][]corev1.Pod{others, pods} {
		if urls := EtcdURLs(list); len(urls) > 0 {
			return urls, nil
		}
	}
	nodes, err := Nodes(ctx, api)
	if rest := slices.DeleteFunc(slices.Clone(nodes), func(n corev1.Node) bool { return n.Name == without }); len(rest) > 0 {
		nodes = rest
	}
	return nodeURLs(nodes), err
}

// nodeURLs returns where etcd usually listens on the nodes.
func nodeURLs(nodes []corev1.Node) []string {
	var urls []string
	for _, n := range nodes {
		if list := Addresses(&n); len(list) > 0 {
			urls = append(urls, etcd.ClientURL(list[0]))
		}
	}
	return urls
}

// Addresses returns the internal addresses of a node, as its kubelet reports
// them: each an address or a DNS name, and addresses in their shortest form.
// Anything else is left out. If it has none, as with some cloud providers, its
// external addresses count.
func Addresses(n *corev1.Node) []string {
	if internal := addressesOfType(n, corev1.NodeInternalIP); len(internal) > 0 {
		return internal
	}
	return addressesOfType(n, corev1.NodeExternalIP)
}

func addressesOfType(n *corev1.Node, kind corev1.NodeAddressType) []string {
	var list []string
	for _, a := range n.Status.Addresses {
		if a.Type != kind || !IsHost(a.Address) {
			continue
		}
		if ip, err := netip.ParseAddr(a.Address); err == nil {
			a.Address = ip.Unmap().String()
		}
		list = append(list, a.Address)
	}
	return list
}

// ServerURL returns the URL of the API server that runs in a pod, "" if the pod
// publishes none that may be dialed.
func ServerURL(p *corev1.Pod) string {
	s := "https://" + p.Annotations[APIServerAddress]
	if p.Labels["component"] != APIServer || !trusted(s) {
		return ""
	}
	return s
}

// trusted reports whether a member's URL may be dialed and written into files.
func trusted(s string) bool {
	u, err := url.Parse(s)
	return err == nil && u.Scheme == "https" && IsHost(u.Hostname()) && s == u.Scheme+"://"+u.Host
}

// CheckMembers returns a fault if a member has a name or a peer URL that must
// not be written into a file or a command. A member that has not started has
// no name.
func CheckMembers(members []etcd.Member) error {
	for _, m := range members {
		bad := slices.DeleteFunc(slices.Clone(m.PeerURLs), trusted)
		if m.Started() && !IsHost(m.Name) {
			bad = append(bad, m.Name)
		}
		if len(bad) > 0 {
			return faults.CodeUnsafe.Fault(fmt.Sprintf("etcd member %x is not trusted: %q", m.ID, bad),
				errors.New("a member's name must be a DNS name or an address, and its peer URL https://HOST:PORT")).With(
				faults.Here.Run("if it does not belong to this cluster, remove it", fmt.Sprintf("etcdctl member remove %x", m.ID)))
		}
	}
	return nil
}

// IsHost reports whether a name from outside is a DNS name (RFC 1123) or an
// address without a zone: only such a name may be written into a file.
func IsHost(name string) bool {
	if a, err := netip.ParseAddr(name); err == nil {
		return a.Zone() == ""
	}
	return len(validation.IsDNS1123Subdomain(strings.ToLower(name))) == 0
}
