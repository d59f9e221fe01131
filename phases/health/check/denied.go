package check

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/network"
)

// The TCP ports that the check's policy closes. Each direction has its own, so that a path tries the rules of one node.
const (
	deniedIn  = 7
	deniedOut = 13
)

// Denial describes the policy of a check.
type Denial struct {
	// Hosts has the addresses of the nodes whose rules are to be tried.
	Hosts map[string][]netip.Addr `json:"hosts"`
}

// policies let the test pods do all that the other paths need. Each direction has its own: between two pods of a policy
// for both, kube-router admits what either direction allows (v2.12.1, pkg/controllers/netpol/pod.go).
func (s *Setup) policies(owner *batchv1.Job) []kube.Object {
	allBut := func(port int32) []networkingv1.NetworkPolicyPort {
		return []networkingv1.NetworkPolicyPort{
			{Protocol: new(corev1.ProtocolTCP), Port: new(intstr.FromInt32(1)), EndPort: new(port - 1)},
			{Protocol: new(corev1.ProtocolTCP), Port: new(intstr.FromInt32(port + 1)), EndPort: new(int32(math.MaxUint16))},
			{Protocol: new(corev1.ProtocolUDP)},
		}
	}
	testPods := metav1.LabelSelector{MatchLabels: map[string]string{runLabel: s.ID}}
	return []kube.Object{
		&networkingv1.NetworkPolicy{ObjectMeta: s.ownedBy(owner, s.ID+"-in"), Spec: networkingv1.NetworkPolicySpec{
			PodSelector: testPods, PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress},
			Ingress: []networkingv1.NetworkPolicyIngressRule{{Ports: allBut(deniedIn)}},
		}},
		&networkingv1.NetworkPolicy{ObjectMeta: s.ownedBy(owner, s.ID+"-out"), Spec: networkingv1.NetworkPolicySpec{
			PodSelector: testPods, PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeEgress},
			Egress: []networkingv1.NetworkPolicyEgressRule{{Ports: allBut(deniedOut)}},
		}},
	}
}

// createPolicies does so if the cluster has hactl's controller. Policies add up, so beside one that selects the test
// pods, they would open what that closes.
func (s *starter) createPolicies(ctx context.Context) {
	controller, err := netpolicy.Read(ctx, s.api)
	if err != nil || controller.Mode != netpolicy.Enforce {
		return
	}
	if names := s.policiesOn(ctx, s.Setup.Namespace, labels.Set{runLabel: s.Setup.ID}); names != "" {
		s.saw(Path{Kind: Policy}.with(Unchecked, "NetworkPolicy "+names+" applies to the test pods"))
		return
	}
	for _, policy := range s.Setup.policies(s.owner) {
		if err := s.create(ctx, policy); err != nil {
			s.saw(Path{Kind: Policy}.with(Unchecked, textfile.Foreign(err.Error())))
			return
		}
	}
	s.Setup.Denial = &Denial{Hosts: map[string][]netip.Addr{}}
}

// chooseDenied returns the causes of open paths. It leaves out a node that is offline and lacks the controller's image,
// and in the check of a join one that is still pulling it.
func (s *starter) chooseDenied(ctx context.Context) (causes []Cause) {
	if s.Setup.Denial == nil {
		return nil
	}
	gaps, _ := netpolicy.Gaps(ctx, s.api, netpolicy.Enforce) // then all nodes are tried
	for _, n := range s.cluster.nodes {
		if !s.Setup.Runs(n.Name) {
			continue
		}
		cause := Cause{
			Node: n.Name, Breaks: []Kind{Policy}, Vague: true, Restart: podparts.Policies.Object,
			What: "its policy controller runs, but a reload of the firewall can remove the rules for a minute",
		}
		if i := slices.IndexFunc(gaps, func(g netpolicy.Gap) bool { return g.Node == n.Name }); i >= 0 {
			if gap := gaps[i]; gap.LacksImage || s.OwnNode && !gap.Crashes {
				s.saw(Path{Kind: Policy, From: n.Name, To: n.Name}.with(Unchecked, "its pods are not protected: "+gap.Why))
				continue
			}
			cause = Cause{Node: n.Name, Breaks: []Kind{Policy}, What: gaps[i].Why}.with(netpolicy.LookAtPods()).asSymptom()
		}
		causes = append(causes, cause)
		s.Setup.Denial.Hosts[n.Name] = internalAddresses(&n)
	}
	return causes
}

func internalAddresses(n *corev1.Node) []netip.Addr {
	var list []string
	for _, a := range n.Status.Addresses {
		if a.Type == corev1.NodeInternalIP {
			list = append(list, a.Address)
		}
	}
	return parseAddresses(list...)
}

// toDenied tries this node's rules on the way out, to the node itself, and each peer's on the way in.
func (p *prober) toDenied() (list []attempt) {
	if p.Setup.Denial == nil {
		return nil
	}
	for _, peer := range p.Setup.Pods {
		host, isTried := p.Setup.Denial.Hosts[peer.Node]
		if !isTried {
			continue
		}
		addresses, port := peer.Addresses, uint16(deniedIn)
		if peer.Node == p.Node {
			addresses, port = host, deniedOut
		}
		for _, address := range addresses {
			list = append(list, attempt{Path{Kind: Policy, From: p.Node, To: peer.Node}, p.isClosed(netip.AddrPortFrom(address, port))})
		}
	}
	return list
}

// isClosed counts only a rejection, and only from an address that answers on another port.
func (p *prober) isClosed(to netip.AddrPort) func(context.Context) error {
	const enough = 4 // tries that show neither
	unclear := 0
	return func(ctx context.Context) error {
		err := p.pod.Knock(ctx, to.Addr())
		if err == nil {
			err = p.pod.KnockAt(ctx, to)
			if err == nil {
				return fmt.Errorf("a connection to %s passes, although a policy denies it", to)
			}
			if errors.Is(err, network.ErrRejected) {
				return nil
			}
		}
		unclear++
		if unclear < enough {
			return errUnclear
		}
		return &notTried{Unchecked, errUnclear.Error()}
	}
}

var errUnclear = errors.New("the target answers on no port, so a closed one proves nothing")
