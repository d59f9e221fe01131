package rootless

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/port/host"
)

// file is a file or directory with the owner and mode that a component needs.
type file struct {
	path  string
	owner host.Owner
	perm  fs.FileMode
	// tree: everything below the directory gets the owner, but keeps its mode.
	tree bool
	// open: all users must be able to list the directory. hactl creates the
	// directories of certificates for root only, kubeadm for all users; the
	// secrets in them have modes of their own.
	open bool
	// unless: this file may be missing if the file unless exists. The key of a
	// CA can be elsewhere.
	unless string
}

// files returns the files of a pod.
func (a *Accounts) files(pod string, d *database) []file {
	name := users[pod]
	owner := host.Owner{User: d.users.id(name), Group: d.groups.id(name)}
	pki := func(name string) string { return path.Join(a.Cluster.CertificatesDir, name) }
	key := func(path string) file { return file{path: path, owner: owner, perm: 0o600} }
	certs := file{path: pki(""), open: true}
	etcdCerts := file{path: pki("etcd"), open: true}
	account := file{path: pki("sa.key"), owner: host.Owner{Group: d.groups.id(readers)}, perm: 0o640}
	switch name {
	case apiServerUser:
		list := []file{
			certs, key(pki("sa.pub")), account, key(pki("apiserver.key")),
			key(pki("apiserver-kubelet-client.key")), key(pki("front-proxy-client.key")),
		}
		if a.Cluster.ForeignEtcd() == nil {
			list = append(list, etcdCerts, key(pki("apiserver-etcd-client.key")))
		}
		if atrest.ModeOf(a.Cluster) == atrest.Enabled {
			list = append(list, key(atrest.File(a.Cluster)))
		}
		return list
	case managerUser:
		ca := key(pki("ca.key"))
		ca.unless = pki("ca.crt")
		return []file{certs, key(path.Join(config.KubernetesDir, "controller-manager.conf")), account, ca}
	case schedulerUser:
		return []file{key(path.Join(config.KubernetesDir, "scheduler.conf"))}
	}
	return []file{
		{path: a.Cluster.Etcd.Local.DataDir, owner: owner, tree: true},
		etcdCerts, key(pki("etcd/server.key")), key(pki("etcd/peer.key")),
	}
}

// wrong returns the file as it should be if it has a wrong owner or mode, or a
// tree if one of its entries has a wrong owner, else nil. The error satisfies
// errors.Is(err, fs.ErrNotExist) if the file is missing.
func (a *Accounts) wrong(ctx context.Context, f file) (*file, error) {
	info, err := a.Host.Stat(ctx, f.path)
	if errors.Is(err, fs.ErrNotExist) && f.unless != "" {
		if _, err := a.Host.Stat(ctx, f.unless); err == nil {
			return nil, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("find the owner of %s: %w", f.path, err)
	}
	switch {
	case f.tree:
		foreign, err := a.hasForeign(ctx, f, info)
		if err != nil || !foreign {
			return nil, err
		}
		return &f, nil
	case f.open:
		f.owner, f.perm = info.Owner, info.Mode.Perm()
		if f.perm&0o005 != 0o005 {
			f.perm |= 0o055
		}
	}
	if info.Owner == f.owner && info.Mode.Perm() == f.perm {
		return nil, nil
	}
	return &f, nil
}

// hasForeign says whether an entry at f.path or below it has another owner. It
// ignores symbolic links below it, and entries that vanish while it runs, because
// etcd may be running.
func (a *Accounts) hasForeign(ctx context.Context, f file, info host.Info) (bool, error) {
	if info.Owner != f.owner {
		return true, nil
	}
	for _, name := range info.Names {
		below := file{path: path.Join(f.path, name), owner: f.owner}
		info, err := a.Host.Stat(ctx, below.path)
		if errors.Is(err, fs.ErrNotExist) || err == nil && info.Link {
			continue
		}
		if err != nil {
			return false, fmt.Errorf("find the owner of %s: %w", below.path, err)
		}
		if foreign, err := a.hasForeign(ctx, below, info); err != nil || foreign {
			return foreign, err
		}
	}
	return false, nil
}
