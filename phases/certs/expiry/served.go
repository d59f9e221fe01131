package expiry

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	// listLimit is how long the API server may take to list the other nodes, and
	// dialLimit how long a server may take to present its certificate.
	listLimit = 2 * time.Second
	dialLimit = 3 * time.Second
	// most is how many servers are asked at the same time.
	most = 256
	// The ports of components without a flag for theirs (kubernetes v1.37,
	// pkg/cluster/ports/ports.go).
	kubeletPort, managerPort, schedulerPort = "10250", "10257", "10259"
)

// Served is the certificate that a server presented.
type Served struct {
	Node      string `json:"node,omitempty"`
	Component string `json:"component"`
	Address   string `json:"address"`
	// Expires is null if the server presented none; Error says why.
	Expires  metav1.Time `json:"expirationDate"`
	Residual int64       `json:"residualTime"`
	Error    string      `json:"error,omitempty"`

	// ca is the CA that clients trust, "" if they trust any, and file the
	// certificate of this node that is to be served, "" if that is not known.
	ca, file string
	shown    certs.Pair
}

// served asks all servers. Those of this node, which come first in the result, are asked
// while the API server lists the others.
func (c *check) served() {
	ctx := c.ctx
	client := c.client(ctx)
	var group sync.WaitGroup
	free := make(chan struct{}, most)
	ask := func(list []Served) {
		for i := range list {
			group.Go(func() {
				free <- struct{}{}
				defer func() { <-free }()
				ctx, cancel := context.WithTimeout(ctx, dialLimit)
				defer cancel()
				shown, err := c.shownBy(ctx, &list[i], client)
				if err != nil {
					list[i].Error = err.Error()
					return
				}
				list[i].shown = certs.Pair{Cert: shown[0], Chain: shown[1:]}
			})
		}
	}
	own := c.own(ctx)
	inMemory := loopbacks(own)
	ask(own)
	var others []Served
	if c.API != nil {
		var err error
		if others, err = c.others(ctx); err != nil {
			c.info.Unlisted = err.Error()
		}
		inMemory = append(inMemory, loopbacks(others)...)
		ask(others)
	}
	ask(inMemory)
	group.Wait()
	inMemory = slices.DeleteFunc(inMemory, func(s Served) bool { return s.Error != "" }) // the server's own entry says why
	c.info.Served = slices.Concat(own, others, inMemory)
	for i := range c.info.Served {
		c.judge(&c.info.Served[i])
	}
}

// loopback is the component of the certificate with which an API server talks to itself.
const loopback = roster.APIServer + " (loopback)"

func (c *check) shownBy(ctx context.Context, s *Served, client *tls.Certificate) ([]*x509.Certificate, error) {
	if s.Component != loopback {
		return apiprobe.Shown(ctx, c.Dial, s.Address, client)
	}
	cert, err := apiprobe.Loopback(ctx, c.Dial, s.Address)
	return []*x509.Certificate{cert}, err
}

// loopbacks returns an entry for the loopback certificate of each API server.
func loopbacks(servers []Served) (list []Served) {
	for _, s := range servers {
		if s.Component == roster.APIServer {
			list = append(list, Served{Node: s.Node, Component: loopback, Address: s.Address})
		}
	}
	return list
}

// judge notes what is wrong with a served certificate.
func (c *check) judge(s *Served) {
	leaf := s.shown.Cert
	if leaf == nil {
		return
	}
	s.Expires = metav1.Time{Time: leaf.NotAfter.UTC()}
	s.Residual = int64(leaf.NotAfter.Sub(c.now) / time.Second)
	name := strings.TrimSpace(s.Component + " " + s.Node + " " + s.Address)
	c.ends(name, leaf.NotAfter)
	var wrong []string
	if ca := c.files[s.ca]; ca != nil && ca.Pair.Cert != nil {
		cas := append(slices.Clone(ca.Pair.Chain), ca.Pair.Cert)
		for _, p := range keypair.Served(name, leaf, s.shown.Chain, cas, c.now) {
			wrong = append(wrong, p.Err.Error())
		}
		if host, _, _ := net.SplitHostPort(s.Address); leaf.VerifyHostname(host) != nil {
			wrong = append(wrong, "the certificate is not valid for "+host)
		}
	} else if leaf.NotAfter.Before(c.now) {
		wrong = append(wrong, (&certs.ExpiredError{NotAfter: leaf.NotAfter, Now: c.now}).Error())
	}
	if f := c.files[s.file]; f != nil && f.Pair.Cert != nil && !f.Pair.Cert.Equal(leaf) {
		wrong = append(wrong, "it serves another certificate than "+f.Path)
	}
	if len(wrong) > 0 {
		c.find(name+": "+strings.Join(wrong, "; "), "renew the certificate on that node, or restart "+s.Component+", so that it reads the file")
	}
}

// client returns the certificate of this node for connections to etcd, which logs
// clients without one; nil if there is none.
func (c *check) client(ctx context.Context) *tls.Certificate {
	for _, name := range []string{"etcd/healthcheck-client", "apiserver-etcd-client"} {
		f := keypair.Pair(path.Join(c.CertDir, name))
		cert, err := c.Files.ReadFile(ctx, f.Cert)
		if err != nil {
			continue
		}
		key, err := c.Files.ReadFile(ctx, f.Key)
		if err != nil {
			continue
		}
		if pair, err := tls.X509KeyPair(cert, key); err == nil {
			return &pair
		}
	}
	return nil
}

// own lists the servers of this node, as its files describe them.
func (c *check) own(ctx context.Context) []Served {
	list := []Served{}
	add := func(component, address, ca, file string) {
		list = append(list, Served{Node: c.Node, Component: component, Address: address, ca: ca, file: file})
	}
	for _, name := range nodefiles.StaticPods() {
		pod, err := staticpod.Read(ctx, c.Files, config.ManifestsDir, name)
		if err != nil {
			continue
		}
		flag := func(name, otherwise string) string {
			value, _ := staticpod.Flag(pod, name)
			return cmp.Or(value, otherwise)
		}
		switch name {
		case roster.APIServer:
			add(name, net.JoinHostPort(flag("advertise-address", "127.0.0.1"), flag("secure-port", "6443")), "ca", "apiserver")
		case roster.Etcd:
			for url := range strings.SplitSeq(flag("advertise-client-urls", ""), ",") {
				add(name, bare(url), "etcd/ca", "etcd/server")
			}
			for url := range strings.SplitSeq(flag("initial-advertise-peer-urls", ""), ",") {
				add(name, bare(url), "etcd/ca", "etcd/peer")
			}
		default:
			port := map[string]string{"kube-controller-manager": managerPort, "kube-scheduler": schedulerPort}[name]
			add(name, net.JoinHostPort(staticpod.ProbeAddress(flag("bind-address", "127.0.0.1")), flag("secure-port", port)), "", "")
		}
	}
	if kubelet := kubeletconf.Read(ctx, c.Files); len(kubelet.Files) > 0 {
		port := kubeletPort
		if kubelet.Port != 0 {
			port = strconv.Itoa(kubelet.Port)
		}
		add("kubelet", net.JoinHostPort(staticpod.ProbeAddress(cmp.Or(kubelet.Address, "127.0.0.1")), port), "", nodecerts.KubeletServing)
	}
	return slices.DeleteFunc(list, func(s Served) bool { return s.Address == "" })
}

func bare(url string) string { return strings.TrimPrefix(url, "https://") }

// others lists the servers of the other nodes, control planes first.
func (c *check) others(ctx context.Context) ([]Served, error) {
	ctx, cancel := context.WithTimeout(ctx, listLimit)
	defer cancel()
	nodes := &corev1.NodeList{}
	if err := c.API.List(ctx, nodes, "", ""); err != nil {
		return nil, fmt.Errorf("list the nodes: %w", err)
	}
	pods, err := roster.Pods(ctx, c.API, "")
	if err != nil {
		return nil, fmt.Errorf("list the control planes: %w", err)
	}
	var planes, kubelets []Served
	for _, p := range pods {
		if p.Spec.NodeName == c.Node {
			continue
		}
		if url := roster.ServerURL(&p); url != "" {
			planes = append(planes, Served{Node: p.Spec.NodeName, Component: roster.APIServer, Address: bare(url), ca: "ca"})
		}
		for _, url := range roster.EtcdURLs([]corev1.Pod{p}) {
			for _, url := range []string{url, etcd.PeerURL(etcd.HostOf(url))} {
				planes = append(planes, Served{Node: p.Spec.NodeName, Component: roster.Etcd, Address: bare(url), ca: "etcd/ca"})
			}
		}
	}
	for _, n := range nodes.Items {
		if addresses := roster.Addresses(&n); n.Name != c.Node && len(addresses) > 0 {
			port := kubeletPort
			if p := n.Status.DaemonEndpoints.KubeletEndpoint.Port; p > 0 {
				port = strconv.Itoa(int(p))
			}
			kubelets = append(kubelets, Served{Node: n.Name, Component: "kubelet", Address: net.JoinHostPort(addresses[0], port)})
		}
	}
	slices.SortStableFunc(planes, func(a, b Served) int { return strings.Compare(a.Node, b.Node) })
	return append(planes, kubelets...), nil
}
