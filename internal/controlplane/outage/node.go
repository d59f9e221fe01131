package outage

import (
	"context"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Node is a machine from which the picture is gathered. What it lacks is nil or empty.
type Node struct {
	Name string
	// Server is the URL of its API server. API returns a client of the server at a URL; "" is the endpoint.
	Server string
	API    func(url string) kube.API
	// Member are the flags of its etcd member, and Etcd connects to client URLs.
	Member func(flag string) string
	Etcd   func(ctx context.Context, urls []string) (etcd.Cluster, func() error, error)
	// MemberMayWork is asked if etcd says nothing about that member. Nil takes a ready API server as the sign.
	MemberMayWork func(context.Context) bool
	// LinksWatched lets a command that asks several times watch intact links only once. It may be nil.
	LinksWatched *bool
	// Endpoint returns who holds the endpoint's addresses, and who could.
	Endpoint func(context.Context, kube.API, []nodeinfo.KubeVIP) []survival.Address
}

// Servers is what has been seen of the API servers.
type Servers struct {
	// Own is this node's, nil if it does not answer. Other is another node's, nil if none is ready.
	Own, Other kube.API

	lister kube.API // has listed the pods
	pods   []corev1.Pod
	states map[string]survival.State // of those that were awaited, by node
}

// FindServers returns as soon as another node's API server is ready. Busy ones are waited for: one that is
// taken for dead is stopped without a drain, and a cluster that is loses the protection of its guards.
func (n *Node) FindServers(ctx context.Context) *Servers {
	s := &Servers{states: map[string]survival.State{}}
	if n.API == nil {
		return s
	}
	for i, api := range []kube.API{n.API(n.Server), n.API("")} {
		limited, cancel := context.WithTimeout(ctx, wait.Busy)
		pods, err := roster.Pods(limited, api, roster.APIServer)
		cancel()
		if err != nil {
			continue
		}
		if i == 0 {
			s.Own = api
		}
		s.lister = api
		s.pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return roster.ServerURL(&p) == "" })
		break
	}
	n.probe(ctx, s, func() bool { return s.Other != nil })
	return s
}

func (n *Node) runs(p *corev1.Pod) bool {
	return p.Spec.NodeName == n.Name || roster.ServerURL(p) == n.Server
}

// HasOthers reports whether the cluster lists another node's API server, ready or not.
func (n *Node) HasOthers(s *Servers) bool {
	return slices.ContainsFunc(s.pods, func(p corev1.Pod) bool { return !n.runs(&p) })
}

// OtherURLs returns the URLs of the other nodes' API servers, ready or not.
func (n *Node) OtherURLs(s *Servers) (urls []string) {
	for _, p := range s.pods {
		if !n.runs(&p) {
			urls = append(urls, roster.ServerURL(&p))
		}
	}
	return urls
}

// probe asks the other servers whose state is not known yet, until it has enough.
func (n *Node) probe(ctx context.Context, s *Servers, enough func() bool) {
	type result struct {
		node  string
		api   kube.API
		state kube.State
	}
	asking, stop := context.WithCancel(workflow.Reporting(ctx, "", func(workflow.Event) {}, time.Now))
	defer stop()
	results := make(chan result, len(s.pods))
	asked := 0
	for _, p := range s.pods {
		if n.runs(&p) || s.states[p.Spec.NodeName] != "" {
			continue
		}
		asked++
		go func() {
			api := n.API(roster.ServerURL(&p))
			results <- result{p.Spec.NodeName, api, kube.Confirm(asking, api).State}
		}()
	}
	for ; asked > 0 && !enough(); asked-- {
		switch r := <-results; r.state {
		case kube.Ready:
			s.states[r.node] = survival.Up
			s.Other = r.api
		case kube.Down:
			s.states[r.node] = survival.Down
		default:
			s.states[r.node] = survival.Unsure
		}
	}
}

// Without asks the rule about the loss of parts of this node.
func (n *Node) Without(ctx context.Context, parts survival.Parts) survival.Verdict {
	return n.Judge(ctx, n.FindServers(ctx), survival.Loss{Host: n.Name, Parts: parts})
}

// Judge asks the rule about a loss on any host, and asks the remaining servers if the answer depends on them.
func (n *Node) Judge(ctx context.Context, s *Servers, loss survival.Loss) survival.Verdict {
	var p survival.Picture
	var seen Etcd
	if n.Member != nil && loss.Host == n.Name && loss.Parts&(survival.EtcdMember|survival.Membership) != 0 {
		seen = n.askEtcd(ctx)
		isOwn := func(m etcd.Member) bool { return m.HasPeer(n.Member("initial-advertise-peer-urls")) }
		p = seen.PictureOn(n.Name, isOwn, func() bool { return n.memberMayWork(ctx) })
	}
	if n.Endpoint != nil && s.lister != nil {
		p.Addresses = n.addresses(ctx, s.lister)
	}
	var verdict survival.Verdict
	isSettled := func() bool {
		p.Servers = n.servers(s, seen)
		verdict = p.Reconciled().Without(loss)
		return verdict.Answer == survival.Yes || verdict.Need == survival.Quorum
	}
	if !isSettled() {
		n.probe(ctx, s, isSettled)
		isSettled()
	}
	return verdict
}

func (n *Node) addresses(ctx context.Context, api kube.API) []survival.Address {
	ctx, cancel := context.WithTimeout(ctx, 2*wait.Busy)
	defer cancel()
	list, err := holders.List(ctx, api, time.Now())
	if err != nil {
		return []survival.Address{survival.Unseen("of this cluster")}
	}
	var kubeVIPs []nodeinfo.KubeVIP
	for _, k := range list {
		kubeVIPs = append(kubeVIPs, k.KubeVIP)
	}
	return n.Endpoint(ctx, api, kubeVIPs)
}

func (n *Node) askEtcd(ctx context.Context) Etcd {
	url, _, _ := strings.Cut(n.Member("advertise-client-urls"), ",")
	cluster, hangUp, err := n.Etcd(ctx, []string{url})
	if err != nil {
		return Etcd{Err: err}
	}
	defer func() { _ = hangUp() }()
	seen := Confirm(ctx, cluster)
	if n.LinksWatched == nil || !*n.LinksWatched {
		seen.Watch(ctx, cluster)
	}
	if n.LinksWatched != nil {
		*n.LinksWatched = len(seen.Picture("", nil).BrokenLinks()) == 0
	}
	return seen
}

func (n *Node) memberMayWork(ctx context.Context) bool {
	if n.MemberMayWork != nil {
		return n.MemberMayWork(ctx)
	}
	return n.API == nil || kube.Probe(ctx, n.API(n.Server), wait.Busy).State == kube.Ready
}

func (n *Node) servers(s *Servers, seen Etcd) []survival.Server {
	if n.API == nil {
		return nil
	}
	list := []survival.Server{{Host: n.Name, State: survival.Down}}
	if s.Own != nil {
		list[0].State = survival.Up
	}
	for _, p := range s.pods {
		members := seen.UsedBy(EtcdURLs(&p), etcd.HostOf(roster.ServerURL(&p)))
		state, awaited := s.states[p.Spec.NodeName]
		if !awaited {
			state = survival.Unsure
		}
		if n.runs(&p) {
			list[0].Members = members
		} else {
			list = append(list, survival.Server{Host: p.Spec.NodeName, State: state, Members: members})
		}
	}
	return list
}

// EtcdURLs returns the --etcd-servers of an API server's pod.
func EtcdURLs(p *corev1.Pod) []string {
	if len(p.Spec.Containers) == 0 {
		return nil
	}
	urls, _ := staticpod.Flag(p, "etcd-servers")
	return strings.FieldsFunc(urls, func(r rune) bool { return r == ',' })
}
