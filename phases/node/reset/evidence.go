package reset

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/templates/staticpod"
)

// evidence is what the manifests say about etcd. It is kept in a file while
// they are gone and the reset is not at its end.
type evidence struct {
	// DataDir is the data directory that this node made, "" for none.
	DataDir string `json:"etcdDataDir,omitempty"`
	// WALDir is that of its write-ahead log, "" if that lies in DataDir.
	WALDir string `json:"etcdWALDir,omitempty"`
	// MemberGone says that a reset has confirmed that etcd no longer lists a
	// member of this node.
	MemberGone bool `json:"memberGone,omitempty"`
	// External says that the API server used an etcd other than this node's.
	External bool `json:"externalEtcd,omitempty"`
	// Keep are the client files for that etcd, which the user copied here.
	Keep []string `json:"keep,omitempty"`
}

// keeps reports whether a certificate belongs to an external etcd. Such an etcd
// may run on this host, so its whole directory is kept.
func (e evidence) keeps(path string, ofEtcd bool) bool {
	return e.External && (ofEtcd || slices.Contains(e.Keep, path))
}

func (t *Task) evidencePath() string { return path.Join(t.KubeletDir, state.ResetName) }

// findEvidence reads the manifests, then the journal, and what an earlier
// reset stored of both.
func (t *Task) findEvidence(ctx context.Context, f *found) error {
	server, err := t.pod(ctx, "kube-apiserver")
	if err != nil {
		return err
	}
	member, err := t.pod(ctx, "etcd")
	if err != nil {
		return err
	}
	kept, err := t.readEvidence(ctx)
	if err != nil {
		return err
	}
	switch {
	case t.DataDir != "":
		f.says = evidence{DataDir: cmp.Or(kept.DataDir, t.DataDir), WALDir: kept.WALDir}
	case server != nil && usesOther(server):
		f.says = evidence{External: true, Keep: clientFiles(server)}
	case server != nil:
		f.says = evidence{DataDir: kept.DataDir, WALDir: kept.WALDir}
	case member != nil && kept.DataDir == "":
		// An etcd without an API server beside it serves other nodes.
		f.says = evidence{External: true, Keep: kept.Keep}
	default:
		f.says = kept
	}
	if member == nil && !f.says.External && f.says.DataDir == "" {
		member = t.awaitedMember(ctx)
	}
	if member == nil || f.says.External {
		// With an API server, the node has been a control plane again since then.
		f.says.MemberGone = member == nil && server == nil && kept.MemberGone
		return nil
	}
	f.says.MemberGone = false
	flags := membership.PodFlags(member) // the data may have moved since the journal was written
	f.says.DataDir, f.says.WALDir = cmp.Or(flags("data-dir"), f.says.DataDir), flags("wal-dir")
	return nil
}

// awaitedMember returns the manifest of etcd that an unfinished operation keeps from the kubelet, or nil.
func (t *Task) awaitedMember(ctx context.Context) *corev1.Pod {
	if nodefiles.Migrating(ctx, t.Host) {
		pod, _ := staticpod.Read(ctx, t.Host, nodefiles.MigrationDir, "etcd") // without it, the data is left alone
		return pod
	}
	for _, name := range []string{state.BeforeRecoveryName, state.BeforeReplacementPrefix + "etcd"} {
		if pod, err := staticpod.Read(ctx, t.Host, t.manifestDir(), name); err == nil {
			return pod
		}
	}
	return nil
}

// clientFiles are those with which an API server asks etcd.
func clientFiles(server *corev1.Pod) []string {
	var list []string
	for _, flag := range []string{"etcd-cafile", "etcd-certfile", "etcd-keyfile"} {
		if file, ok := staticpod.Flag(server, flag); ok {
			list = append(list, path.Clean(file))
		}
	}
	return list
}

// pod reads a manifest, nil if it does not exist. With Force, a manifest that
// cannot be read is ignored, so that what it names is left alone.
func (t *Task) pod(ctx context.Context, name string) (*corev1.Pod, error) {
	pod, err := staticpod.Read(ctx, t.Host, t.manifestDir(), name)
	if errors.Is(err, fs.ErrNotExist) || err != nil && t.Force && ctx.Err() == nil {
		return nil, nil
	}
	if err != nil {
		return nil, faults.CodeFailed.Fault("a manifest cannot be read, so it is unknown what this node made", err,
			"repair it, or to leave alone what only it names, such as the data of etcd: --force")
	}
	return pod, nil
}

// usesOther reports whether an API server uses an etcd elsewhere: one on its own
// node is asked over the loopback interface.
func usesOther(server *corev1.Pod) bool {
	servers, _ := staticpod.Flag(server, "etcd-servers")
	if servers == "" {
		return false
	}
	return !slices.ContainsFunc(strings.Split(servers, ","), func(s string) bool {
		u, err := url.Parse(s)
		if err != nil {
			return false
		}
		addr, err := netip.ParseAddr(u.Hostname())
		return u.Hostname() == "localhost" || err == nil && addr.IsLoopback()
	})
}

func (t *Task) readEvidence(ctx context.Context) (evidence, error) {
	var e evidence
	data, err := t.Host.ReadFile(ctx, t.evidencePath())
	if errors.Is(err, fs.ErrNotExist) {
		return e, nil
	}
	if err != nil {
		return e, err
	}
	if err := yaml.UnmarshalStrict(data, &e); err != nil {
		return e, faults.CodeFailed.Fault(t.evidencePath()+" is damaged, or from a later hactl", err).With(
			faults.Here.Run("to leave alone what only it names, such as the data of etcd", "mv "+t.evidencePath()+" "+t.evidencePath()+".before-repair"))
	}
	return e, nil
}

// keepEvidence stores what only the manifests say, before they are removed. The
// file stays if etcd is external, so that a later reset leaves what belongs to it.
func (t *Task) keepEvidence(ctx context.Context, f *found) error {
	if f.says.DataDir == "" && !f.says.External || len(f.manifests) == 0 {
		return nil
	}
	data, err := yaml.Marshal(f.says)
	if err != nil {
		return err
	}
	if !f.says.External {
		f.evidence = append(f.evidence, t.evidencePath())
	}
	return t.Host.WriteFile(ctx, t.evidencePath(), data, 0o600)
}

// dropEvidence is the end of a reset.
func (t *Task) dropEvidence(ctx context.Context, f *found) error {
	return t.Host.RemoveAll(ctx, f.evidence...)
}

// Etcd describes the etcd of a node, from the files there.
type Etcd struct {
	// DataDir is the data directory that this node made, "" for none. Data
	// says that there is data in it.
	DataDir string
	Data    bool
	// MemberGone says that an earlier reset has confirmed that etcd no longer
	// lists a member of this node.
	MemberGone bool
	// External says that etcd runs elsewhere, or for other nodes.
	External bool
}

// ReadEtcd describes the node's etcd. It changes nothing.
func ReadEtcd(ctx context.Context, t *Task) (Etcd, error) {
	f := &found{}
	if err := t.findEvidence(ctx, f); err != nil {
		return Etcd{}, err
	}
	err := t.findData(ctx, f)
	return Etcd{DataDir: f.says.DataDir, Data: f.data != "", MemberGone: f.says.MemberGone, External: f.says.External}, err
}
