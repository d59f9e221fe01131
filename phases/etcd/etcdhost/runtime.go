package etcdhost

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/templates/staticpod"
)

// Runtime is how etcd runs on the host.
type Runtime string

// The runtimes.
const (
	StaticPod Runtime = "static-pod" // of a kubelet without a cluster
	Systemd   Runtime = "systemd"    // a service, of an installed etcd
)

// Runtimes lists all.
func Runtimes() []Runtime { return []Runtime{StaticPod, Systemd} }

// kubeletConf is there on the nodes of clusters.
var kubeletConf = path.Join(config.KubernetesDir, "kubelet.conf")

// ChooseRuntime sets Runtime, Program and Kubelet. An existing etcd keeps its
// runtime; otherwise forced decides or, if it is "", what is installed: etcd means
// a service, a kubelet a static pod. Programs are searched in dirs. The error is a
// *faults.Fault that says what the host lacks.
func (t *Task) ChooseRuntime(ctx context.Context, forced Runtime, dirs []string) error {
	t.Program = nodefiles.Program(ctx, t.Host, etcdmember.PodName, dirs)
	t.Kubelet = nodefiles.Program(ctx, t.Host, "kubelet", dirs)
	have, err := t.Installed(ctx)
	if err != nil {
		return err
	}
	switch {
	case have != "" && forced != "" && have != forced:
		return otherRuntime(have, forced)
	case have != "":
		t.Runtime = have
	case forced != "":
		t.Runtime = forced
	case t.Program != "":
		t.Runtime = Systemd
	case t.Kubelet != "":
		t.Runtime = StaticPod
	default:
		return noRuntime()
	}
	return t.checkRuntime(ctx)
}

// Installed returns the runtime that an earlier run set up, "" if none did.
func (t *Task) Installed(ctx context.Context) (Runtime, error) {
	for _, f := range []struct {
		file    string
		runtime Runtime
	}{{etcdmember.UnitFile, Systemd}, {dropIn, StaticPod}} {
		_, err := t.Host.Stat(ctx, f.file)
		if err == nil {
			return f.runtime, nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return "", nil
}

// checkRuntime returns a fault if the host lacks what the runtime needs.
func (t *Task) checkRuntime(ctx context.Context) error {
	if t.Runtime == Systemd {
		if t.Program == "" {
			return missing("etcd", "install it: hactl node prepare --role etcd", "or let it run in a container: --runtime static-pod")
		}
		return nil
	}
	if t.Kubelet == "" {
		return missing("kubelet", "install the kubelet and a container runtime: hactl node prepare --role worker", "or run an installed etcd: --runtime systemd")
	}
	_, err := t.Host.Stat(ctx, kubeletConf)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return nodeOfCluster()
}

// onDisk reads the initial cluster from this host's etcd configuration, nil if
// the host has none. It refuses the configuration of another member.
func (t *Task) onDisk(ctx context.Context) (*etcd.Initial, error) {
	flag, err := t.liveFlags(ctx)
	if err != nil || flag == nil {
		return nil, err
	}
	if !flag.Is(t.Name, t.PeerURL()) {
		return nil, t.otherMember(flag("name"), flag("initial-advertise-peer-urls"))
	}
	if dir := flag("data-dir"); dir != t.DataDir {
		return nil, t.otherDirectory(dir)
	}
	return flag.Initial(), nil
}

// source is where the runtime keeps etcd's command line.
func (t *Task) source() etcdmember.Source {
	if t.Runtime == Systemd {
		return etcdmember.Unit()
	}
	return etcdmember.PodAt(staticpod.Path(t.Manifests, etcdmember.PodName))
}

// file is the unit or the manifest.
func (t *Task) file() string { return t.source().File }

// readMember reads the unit or the manifest. Unlike liveFlags, it accepts a unit that hactl did not write.
func (t *Task) readMember(ctx context.Context) (etcdmember.Member, error) {
	return t.source().Read(ctx, t.Host, t.file())
}

// liveFlags are those of etcd's command line on this host, nil if there is none.
func (t *Task) liveFlags(ctx context.Context) (membership.Flags, error) {
	if t.Runtime == Systemd {
		return UnitFlags(ctx, t.Host)
	}
	return membership.ReadFlags(ctx, t.Host, t.Manifests)
}

// isRight reports whether the files are as wanted and the member may run.
func (t *Task) isRight(ctx context.Context, in etcd.Initial) (bool, error) {
	if _, err := t.Host.Stat(ctx, t.DataDir); err != nil {
		return false, ignoreMissing(err)
	}
	if t.Runtime == StaticPod {
		return t.pod(ctx, in).OnDisk(ctx, t.Host, t.Manifests) // the kubelet has a phase of its own
	}
	want, err := t.unit(ctx, in)
	if err != nil {
		return false, err
	}
	data, err := t.Host.ReadFile(ctx, etcdmember.UnitFile)
	if err != nil || !bytes.Equal(data, want) {
		return false, ignoreMissing(err)
	}
	// A service that fails is reported by phase wait-etcd.
	status, err := t.Host.Services().Status(ctx, etcdmember.UnitName)
	return status.Enabled && (status.Active || status.Failed), err
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// put makes the data directory and etcd's command line, and starts it.
func (t *Task) put(ctx context.Context, in etcd.Initial) error {
	if err := t.hasCertificates(ctx); err != nil {
		return err
	}
	if err := t.Host.Mkdir(ctx, t.DataDir, 0o700); err != nil {
		return fmt.Errorf("make etcd's data directory: %w", err)
	}
	if t.Runtime == Systemd {
		return t.startUnit(ctx, in)
	}
	if err := t.pod(ctx, in).Write(ctx, t.Host, t.Manifests); err != nil {
		return fmt.Errorf("write the manifest of etcd: %w", err)
	}
	return nil
}

// hasCertificates returns a fault if a file is missing that etcd needs to start.
func (t *Task) hasCertificates(ctx context.Context) error {
	for _, name := range []string{"ca.crt", "server.crt", "server.key", "peer.crt", "peer.key"} {
		file := path.Join(t.CertDir, "etcd", name)
		if _, err := t.Host.Stat(ctx, file); errors.Is(err, fs.ErrNotExist) {
			return noCertificates(fmt.Errorf("%s: %w", file, err))
		} else if err != nil {
			return err
		}
	}
	return nil
}

// halt stops the member and removes its command line, so that it does not start
// again.
func (t *Task) halt(ctx context.Context) error {
	if t.Runtime == StaticPod {
		return t.Host.Remove(ctx, t.file())
	}
	return t.stopUnit(ctx)
}

// KnownURLs are client URLs at which members of this host's cluster may answer, as
// far as this host knows: its own first, then those of its initial cluster. It
// sets Runtime; a host without etcd is a fault.
func (t *Task) KnownURLs(ctx context.Context) ([]string, error) {
	var err error
	if t.Runtime, err = t.Installed(ctx); err != nil {
		return nil, err
	}
	if t.Runtime == "" {
		return nil, faults.CodeUsage.Fault("this host runs no etcd that hactl etcd init or join set up", nil,
			"run this on an etcd host")
	}
	urls := []string{t.ClientURL()}
	flag, err := t.liveFlags(ctx)
	if err != nil || flag == nil {
		return urls, err
	}
	urls = append(urls, flag.ClientURLs()...)
	slices.Sort(urls[1:])
	return slices.Compact(urls), nil
}

// Voters are the client URLs of all voting members; with an error, those that
// this host knows.
func (t *Task) Voters(ctx context.Context) ([]string, error) {
	known, err := t.KnownURLs(ctx)
	if err != nil {
		return []string{t.ClientURL()}, err
	}
	cluster, hangUp, err := t.Etcd(ctx, known)
	if err != nil {
		return known, err
	}
	defer func() { _ = hangUp() }()
	members, err := cluster.Members(ctx)
	if err != nil {
		return known, err
	}
	return etcd.Endpoints(members), nil
}
