// Package rootless gives kube-apiserver, kube-controller-manager,
// kube-scheduler and etcd users of their own on this machine, and makes them the
// owners of the files that they read: feature gate RootlessControlPlane. Names,
// IDs, owners and modes are those of kubeadm v1.37 (util/users,
// util/staticpod/utils_linux.go), so that each tool can continue the work of the
// other. It does not write manifests or remove users.
package rootless

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// Gate is the feature gate's name.
const Gate = "RootlessControlPlane"

// The users, each with a group of the same name.
const (
	etcdUser      = "kubeadm-etcd"
	apiServerUser = "kubeadm-kas"
	managerUser   = "kubeadm-kcm"
	schedulerUser = "kubeadm-ks"
)

// readers is the group that can read the key of the service accounts.
const readers = "kubeadm-sa-key-readers"

// users maps the names of pods to users.
var users = map[string]string{
	"etcd": etcdUser, "kube-apiserver": apiServerUser, "kube-controller-manager": managerUser, "kube-scheduler": schedulerUser,
}

// Machine is the part of a machine that this package uses.
type Machine interface {
	host.Files
	host.Owners
}

// Accounts implements staticpod.Accounts. Cluster has the paths of the files.
type Accounts struct {
	Host    Machine
	Cluster *config.Cluster
}

// For returns the accounts of a cluster, nil if its components run as root.
func For(m Machine, c *config.Cluster) staticpod.Accounts {
	if !c.FeatureGates[Gate] {
		return nil
	}
	return &Accounts{Host: m, Cluster: c}
}

// Problem returns why the users and groups cannot be created on this machine. It
// returns nil if they can, or if the feature gate is off.
func Problem(ctx context.Context, m Machine, c *config.Cluster) error {
	if !c.FeatureGates[Gate] {
		return nil
	}
	_, err := (&Accounts{Host: m, Cluster: c}).read(ctx)
	return err
}

// Find returns the account of a pod. It returns nil if the account does not exist
// or one of the pod's files has a wrong owner or mode, and a *faults.Fault if a
// user or group with its name has another purpose.
func (a *Accounts) Find(ctx context.Context, pod string) (*staticpod.Account, error) {
	d, err := a.read(ctx)
	if err != nil {
		return nil, err
	}
	if len(d.users.added)+len(d.groups.added) > 0 {
		return nil, nil
	}
	for _, f := range a.files(pod, d) {
		wrong, err := a.wrong(ctx, f)
		if errors.Is(err, fs.ErrNotExist) || err == nil && wrong != nil {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
	}
	return account(pod, d), nil
}

// Give creates the missing users and groups, and makes the pod's user the owner of
// its files. The files of the phases certs and kubeconfig must exist.
func (a *Accounts) Give(ctx context.Context, pod string) (*staticpod.Account, error) {
	d, err := a.make(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range a.files(pod, d) {
		wrong, err := a.wrong(ctx, f)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, missingFile(f.path, pod, err)
		}
		if err != nil {
			return nil, err
		}
		switch {
		case wrong == nil:
			continue
		case f.tree:
			err = a.Host.ChownTree(ctx, f.path, f.owner)
		default:
			err = a.Host.Chown(ctx, wrong.path, wrong.owner, wrong.perm)
		}
		if err != nil {
			return nil, fmt.Errorf("give %s to %s: %w", f.path, users[pod], err)
		}
	}
	return account(pod, d), nil
}

// account returns the account of a pod. All users and groups must exist.
func account(pod string, d *database) *staticpod.Account {
	name := users[pod]
	acc := &staticpod.Account{User: d.users.id(name), Group: d.groups.id(name)}
	if name == apiServerUser || name == managerUser {
		acc.Groups = []int64{d.groups.id(readers)}
	}
	acc.LowPorts = name == apiServerUser
	return acc
}

// missingFile returns a fault that names the phase that writes the file.
func missingFile(file, pod string, err error) error {
	phase := "certs"
	if path.Ext(file) == ".conf" {
		phase = "kubeconfig"
	}
	return faults.CodeFailed.Fault(fmt.Sprintf("%s is missing, which %s must be able to read", file, pod), err,
		"make it first: hactl init phase "+phase+" all",
		"on a node that joins: hactl join phase control-plane-prepare "+phase)
}
