package app

import (
	"context"
	"net/http"

	"k8s.io/client-go/rest"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/lb/addressholders"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
)

// Restarter restarts static pods of this node, which is a control plane of the
// cluster with its certificates in certDir. It opens the node's container runtime
// unless that is open. allow is the value of --allow-outage.
func (m *Machine) Restarter(ctx context.Context, certDir string, allow bool) (*restart.Restarter, error) {
	if m.Runtime == nil {
		socket, err := m.RuntimeSocket(ctx)
		if err != nil {
			return nil, err
		}
		m.OpenRuntime(socket)
	}
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	r := &restart.Restarter{
		Node:    staticpods.Node{Host: m.Host, Runtime: m.Runtime, Name: names[0]},
		API:     func(url string) kube.API { return m.DialAPI(m.Host, url, AdminKubeconfigs) },
		Etcd:    m.EtcdWith(certDir, etcd.OverlayConfig{}),
		Healthy: m.Healthy, AllowOutage: allow, AllowFlag: "--allow-outage", Now: m.Now,
		Endpoint: m.Holders(names[0]).Find,
	}
	if external := health.LocalEtcd(ctx, m.Host).External; external != nil && etcdservice.Find(ctx, m.Host) != nil {
		r.Etcd = func(ctx context.Context, _ []string) (etcd.Cluster, func() error, error) {
			return m.DialExternalEtcd(ctx, m.Host, external)
		}
	}
	if m.Metrics != nil {
		r.Metrics = func(ctx context.Context, address string) ([]byte, error) { return m.Metrics(ctx, m.Host, address) }
	}
	r.Timeouts.Default()
	r.Hostname, err = m.Hostname()
	return r, err
}

// Holders returns this node as the one that looks for the holders of the endpoint.
func (m *Machine) Holders(name string) addressholders.Node {
	return addressholders.Node{
		Name: name, Files: m.Host, Keepalived: loadbalancer.Keepalived.File(),
		Addresses: m.Addresses, Resolve: m.Resolve, Dial: m.DialTCP,
	}
}

// componentMetrics asks a controller manager or a scheduler. Their certificates are self-signed, so it
// presents only the administrator's certificate, which no server can reuse, and never a token.
func componentMetrics(ctx context.Context, files host.Files, address string) ([]byte, error) {
	admin, err := kube.FromKubeconfig(files, "", AdminKubeconfigs...)(ctx)
	if err != nil {
		return nil, err
	}
	c := &rest.Config{Host: "https://" + address, TLSClientConfig: admin.TLSClientConfig, Proxy: http.ProxyURL(nil)}
	c.Insecure, c.CAData, c.CAFile = true, nil, ""
	return kube.NewClient(func(context.Context) (*rest.Config, error) { return c, nil }).Raw(ctx, "/metrics")
}

// RuntimeSocket returns the container runtime's socket, as the kubelet's settings name
// it or, if they do not, as it is found.
func (m *Machine) RuntimeSocket(ctx context.Context) (string, error) {
	if socket := kubeletconf.Read(ctx, m.Host).CRISocket; socket != "" {
		return socket, nil
	}
	return cri.Detect(ctx, m.Host)
}
