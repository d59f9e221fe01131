// Package member makes this node's etcd member, its manifest and its data
// directory: the first one of a new cluster, or one more in a cluster there
// is. It takes it out again at a reset. It touches no other node's member.
package member

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"path"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/patch"
	"github.com/hactl/hactl/templates/staticpod"
)

// Name is the pod's name.
const Name = "etcd"

// Task is what the phases work from.
type Task struct {
	Files    host.Files
	Cluster  *config.Cluster
	Local    config.Endpoint
	NodeName string
	Timeouts config.Timeouts
	Dir      string // of the manifests
	Patches  *patch.Set
	// Accounts give etcd a user of its own; nil means root.
	Accounts staticpod.Accounts
	// Replace writes over an earlier manifest; nil means as over any file.
	Replace staticpod.Replacer
	// Initial is how the member of an existing cluster was started; nil starts a new
	// cluster.
	Initial *etcd.Initial
	// KeepData has Phase refuse to point an existing manifest at other data. A join always does.
	KeepData bool
}

// Phase is phase etcd of init: the first member of a new cluster.
func Phase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "etcd",
		Title: "write the static pod of etcd",
		Skip:  (*Task).external,
		Phases: []workflow.Phase[Task]{{
			Name:  "local",
			Title: "write the manifest of etcd and make its data directory",
			Flags: []string{"cert-dir", "image-repository"}, Patches: true, Version: true,
			Writes:  []string{staticpod.Path(config.ManifestsDir, Name), config.DefaultEtcdDir},
			Observe: observe,
			Apply:   apply,
		}},
	}
}

// OnDisk reports whether manifest and data directory are as Phase would make them.
func OnDisk(ctx context.Context, t *Task) (bool, error) {
	state, err := observe(ctx, t)
	return state == workflow.Done, err
}

// Pods returns the pod of the first member as Phase writes it, and the same pod
// without the user's arguments and patches. It returns nil if etcd is external.
func Pods(t *Task) (finished, plain *corev1.Pod, err error) {
	if t.Cluster.Etcd.Local == nil {
		return nil, nil, nil
	}
	own, cluster, local := *t, *t.Cluster, *t.Cluster.Etcd.Local
	own.Cluster, own.Patches = &cluster, nil
	cluster.Etcd.Local, local.ExtraArgs = &local, nil
	if finished, err = t.pod(t.initial()).Patched(); err != nil {
		return nil, nil, err
	}
	return finished, own.pod(own.initial()).Object(), nil
}

func observe(ctx context.Context, t *Task) (workflow.State, error) {
	same, err := t.podAsFound(ctx, t.initial()).OnDisk(ctx, t.Files, t.Dir)
	if err != nil || !same {
		return workflow.Missing, err
	}
	if _, err := t.Files.Stat(ctx, t.Cluster.Etcd.Local.DataDir); err != nil {
		return workflow.Missing, nil
	}
	return workflow.Done, nil
}

func apply(ctx context.Context, t *Task) error {
	if t.KeepData {
		if err := t.checkDataStays(ctx); err != nil {
			return err
		}
	}
	return t.Write(ctx, t.initial())
}

// Write makes the data directory and then the manifest of a member that begins with an initial cluster.
func (t *Task) Write(ctx context.Context, in etcd.Initial) error {
	if err := t.Files.Mkdir(ctx, t.Cluster.Etcd.Local.DataDir, 0o700); err != nil {
		return fmt.Errorf("make etcd's data directory: %w", err)
	}
	if err := t.podAsFound(ctx, in).Write(ctx, t.Files, t.Dir); err != nil {
		return fmt.Errorf("write the manifest of etcd: %w", err)
	}
	return nil
}

// external is why there is nothing to do where etcd runs elsewhere.
func (t *Task) external() string {
	if t.Cluster.Etcd.External != nil {
		return "etcd is external"
	}
	return ""
}

// initial returns how the member starts.
func (t *Task) initial() etcd.Initial {
	if t.Initial != nil {
		return *t.Initial
	}
	return etcd.Founding(t.NodeName, t.peerURL())
}

// podWith returns the pod with those defaults of kubeadm, and the flags of that version of etcd.
func (t *Task) podWith(in etcd.Initial, traits release.Traits, flagsOf string) staticpod.Pod {
	if release.Etcd(flagsOf).Minor() == "" { // a tag such as "stable"
		flagsOf = release.Nearest(t.Cluster.Version).Etcd
	}
	l := t.Cluster.Etcd.Local
	certs := path.Join(t.Cluster.CertificatesDir, "etcd")
	setup := etcd.Setup{Name: t.NodeName, Address: t.Local.Address, CertDir: certs, DataDir: l.DataDir, Version: flagsOf}
	p := membership.Pod(setup, t.Cluster.EtcdImage(), in, l.ExtraArgs, t.Timeouts.ControlPlane)
	p.Patches, p.Accounts, p.Replace, p.Env = t.Patches, t.Accounts, t.Replace, staticpod.Env(nil, l.ExtraEnvs)
	p.Traits = traits
	p.Memory = cmp.Or(t.Cluster.MemoryRequests.Etcd, p.Memory)
	if traits.Has(release.EtcdHealthProbes) || !release.Etcd(t.Cluster.EtcdTag()).HasLivez() {
		p.LivePath, p.ReadyPath, p.StartupPath = "/health?exclude=NOSPACE&serializable=true", "", "/health?serializable=false"
	}
	if given, ok := staticpod.Extra(l.ExtraArgs, "listen-metrics-urls"); ok {
		probeAt(&p, given)
	}
	return p
}

// probeAt has the kubelet ask for health at the first of etcd's metrics URLs
// (kubeadm v1.37, util/staticpod/utils.go, GetEtcdProbeEndpoint).
func probeAt(p *staticpod.Pod, urls string) {
	first, _, _ := strings.Cut(urls, ",")
	u, err := url.Parse(first)
	if err != nil {
		return
	}
	p.ProbeHost = cmp.Or(u.Hostname(), p.ProbeHost)
	if n, err := strconv.ParseUint(u.Port(), 10, 16); err == nil && n > 0 {
		p.ProbePort = int32(n)
	}
	if u.Scheme == "https" {
		p.ProbeScheme = corev1.URISchemeHTTPS
	}
}

// peerURL is where the other members reach this node's.
func (t *Task) peerURL() string { return etcd.PeerURL(t.Local.Address.String()) }
