// Package certarchive exports, imports and judges certificates that are carried by
// hand from one control-plane node to another, or from an etcd host to the nodes
// that use or join its cluster: as an encrypted archive, as a directory, or as
// files that were copied. It owns the list of files that may be carried. It never
// overwrites files, and never carries those that each node makes for itself.
package certarchive

import (
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/templates"
)

// outside is the folder of a bundle for files that are not below the certificates
// directory, each at its absolute path.
const outside = "outside"

// Layout lists the files that the control-plane nodes of a cluster share, and
// their paths. The name of a file in a bundle is its path below the certificates
// directory.
type Layout struct {
	// External says that etcd is external.
	External bool
	// Dir is the certificates directory on a node.
	Dir   string
	files []shared
	// purpose is set for credentials of an etcd cluster, which are not shared
	// between control planes.
	purpose Purpose
}

// shared is one file. Key is its name in Secret kubeadm-certs, which has no
// folders.
type shared struct{ key, name string }

// NewLayout returns the layout of a cluster.
func NewLayout(c *config.Cluster) Layout {
	if c.Datastore != nil { // its files are extra files, because only this cluster has a use for them
		plain := *c
		plain.Datastore = &config.Datastore{}
		c = &plain
	}
	l := Layout{External: c.ForeignEtcd() != nil, Dir: path.Clean(c.CertificatesDir)}
	for _, f := range templates.SharedFiles(c) {
		if f.Path != "" {
			l.files = append(l.files, shared{f.Key, l.Name(f.Path)})
		}
	}
	return l
}

// external returns the paths of an external etcd's files on a node, nil if etcd is
// stacked.
func (l Layout) external() *config.ExternalEtcd {
	if !l.External {
		return nil
	}
	return &config.ExternalEtcd{CAFile: l.pathOf("external-etcd-ca.crt"), CertFile: l.pathOf("external-etcd.crt"), KeyFile: l.pathOf("external-etcd.key")}
}

// defaultExternal returns the usual paths of an external etcd's files.
func defaultExternal(dir string) *config.ExternalEtcd {
	return &config.ExternalEtcd{
		CAFile: path.Join(dir, "etcd/ca.crt"), CertFile: path.Join(dir, "apiserver-etcd-client.crt"), KeyFile: path.Join(dir, "apiserver-etcd-client.key"),
	}
}

// Guess infers the layout from a set of files, for use without a configuration.
func Guess(files Files, dir string) Layout { return NewLayout(GuessCluster(files, dir)) }

// GuessCluster infers from a set of files whether etcd is external: an etcd client
// pair without any file of an etcd member means that it is. Dir is the
// certificates directory of the result.
func GuessCluster(files Files, dir string) *config.Cluster {
	c := &config.Cluster{CertificatesDir: dir}
	member := slices.ContainsFunc([]string{"etcd/ca.key", "etcd-ca.key", "etcd/server.crt", "etcd/peer.crt", "etcd/healthcheck-client.crt"}, files.has)
	if !member && (files.has("apiserver-etcd-client.key") || files.has("external-etcd.key")) {
		c.Etcd.External = defaultExternal(dir)
	}
	return c
}

// export returns the command that writes such a bundle.
func (l Layout) export() string {
	if l.purpose != "" {
		return "hactl etcd credentials export"
	}
	return "hactl certs export"
}

// Names lists the files of the layout.
func (l Layout) Names() []string {
	var list []string
	for _, f := range l.files {
		list = append(list, f.name)
	}
	return list
}

// Name returns the name in a bundle of a file on the node.
func (l Layout) Name(file string) string {
	file = path.Clean(file)
	if below, ok := strings.CutPrefix(file, l.Dir+"/"); ok {
		return below
	}
	return path.Join(outside, file)
}

// Path returns the path on the node of a name in a bundle.
func (l Layout) Path(name string) string {
	if file, ok := strings.CutPrefix(name, outside+"/"); ok {
		return "/" + file
	}
	return path.Join(l.Dir, name)
}

// at returns the name of the file that Secret kubeadm-certs stores under key, ""
// if the cluster does not have it.
func (l Layout) at(key string) string {
	for _, f := range l.files {
		if f.key == key {
			return f.name
		}
	}
	return ""
}

// contains says whether the file belongs to the layout.
func (l Layout) contains(name string) bool { return slices.Contains(l.Names(), name) }

// authorities lists the CAs, with the common names that kubeadm and hactl give
// them. The CA of an external etcd comes without its key.
func (l Layout) authorities() []keypair.Files {
	list := []keypair.Files{
		{Cert: l.at("ca.crt"), Key: l.at("ca.key"), CN: "kubernetes"},
		{Cert: l.at("front-proxy-ca.crt"), Key: l.at("front-proxy-ca.key"), CN: "front-proxy-ca"},
	}
	if !l.External {
		return append(list, keypair.Files{Cert: l.at("etcd-ca.crt"), Key: l.at("etcd-ca.key"), CN: "etcd-ca"})
	}
	if ca := l.at("external-etcd-ca.crt"); ca != "" {
		return append(list, keypair.Files{Cert: ca})
	}
	return list
}
