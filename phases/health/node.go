package health

import (
	"cmp"
	"context"
	"net"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// The static pods whose manifests are read.
const (
	etcdPod      = "etcd"
	apiServerPod = "kube-apiserver"
)

// thisNode is what the files of this node say. Missing values are empty.
type thisNode struct {
	server   string // of this node's API server
	endpoint string
	certDir  string
	etcd     EtcdAccess
}

// readNode reads this node's files. Missing values show up in the report.
func (t *Task) readNode(ctx context.Context) thisNode {
	n := thisNode{server: staticpods.ServerURL(ctx, t.Files), etcd: LocalEtcd(ctx, t.Files)}
	n.certDir = n.etcd.CertDir
	if k, err := nodefiles.ReadKubeconfig(ctx, t.Files, t.Kubeconfig); err == nil && k.Usable() == nil {
		n.endpoint = k.Cluster.Server
	}
	return n
}

// certificates lists the certificates of this node.
func (t *Task) certificates(ctx context.Context, n thisNode) Certificates {
	ctx, cancel := context.WithTimeout(ctx, t.timeouts().Source)
	defer cancel()
	c := Certificates{Items: nodecerts.Read(ctx, t.Files, n.certDir)}
	if !slices.ContainsFunc(c.Items, func(c nodecerts.Certificate) bool { return strings.HasPrefix(c.Path, n.certDir+"/") }) {
		c.Error = n.certDir + " has no certificates"
	}
	slices.SortStableFunc(c.Items, func(a, b nodecerts.Certificate) int {
		return cmp.Or(end(a).Compare(end(b)), cmp.Compare(a.Name, b.Name))
	})
	return c
}

// end returns when a certificate expires. One that cannot be read comes first.
func end(c nodecerts.Certificate) time.Time {
	if c.Expires == nil {
		return time.Time{}
	}
	return *c.Expires
}

// LocalEtcd returns how to reach etcd according to this node's manifests: from its
// own member, or else from the flags of its API server. Without both, the result
// has no endpoints and the default directory.
func LocalEtcd(ctx context.Context, files host.Files) EtcdAccess {
	a := EtcdAccess{CertDir: config.DefaultCertsDir}
	server, noServer := staticpod.Read(ctx, files, config.ManifestsDir, apiServerPod)
	if noServer == nil {
		if file, ok := staticpod.Flag(server, "client-ca-file"); ok {
			a.CertDir = path.Dir(file)
		}
	}
	if pod, err := staticpod.Read(ctx, files, config.ManifestsDir, etcdPod); err == nil {
		if urls, ok := staticpod.Flag(pod, "advertise-client-urls"); ok {
			a.Endpoints = strings.Split(urls, ",")
		}
		flags := membership.PodFlags(pod)
		a.DataDir = cmp.Or(flags("data-dir"), config.DefaultEtcdDir)
		a.Data, _, _ = membership.ReadOwner(ctx, files, flags.LogDir(a.DataDir))
		return a
	}
	if noServer != nil {
		return a
	}
	urls, _ := staticpod.Flag(server, "etcd-servers")
	x := &config.ExternalEtcd{Endpoints: strings.Split(urls, ",")}
	x.CAFile, _ = staticpod.Flag(server, "etcd-cafile")
	x.CertFile, _ = staticpod.Flag(server, "etcd-certfile")
	x.KeyFile, _ = staticpod.Flag(server, "etcd-keyfile")
	if urls == "" || path.Dir(x.CAFile) == path.Join(a.CertDir, "etcd") && loopback(x.Endpoints) {
		return a // stacked, but the member's manifest does not exist
	}
	a.Endpoints, a.External = x.Endpoints, x
	return a
}

func loopback(urls []string) bool {
	return !slices.ContainsFunc(urls, func(u string) bool {
		ip := net.ParseIP(etcd.HostOf(u))
		return ip == nil || !ip.IsLoopback()
	})
}

// Names returns the names of this node in the cluster: the name in the kubelet's
// certificate and the name of its etcd member, if they exist.
func Names(ctx context.Context, files host.Files) []string {
	var names []string
	if name := kubeletconf.NodeName(ctx, files); name != "" {
		names = append(names, name)
	}
	if pod, err := staticpod.Read(ctx, files, config.ManifestsDir, etcdPod); err == nil {
		if name, ok := staticpod.Flag(pod, "name"); ok {
			names = append(names, name)
		}
	}
	return names
}
