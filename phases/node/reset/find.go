package reset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/node/cnifiles"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

// The files that init and join make, hactl's and kubeadm's alike (kubeadm
// v1.37 cmd/kubeadm/app/constants).
var (
	manifests = nodefiles.ManifestNames()
	pairs     = []string{
		"ca", "apiserver", "apiserver-kubelet-client", "apiserver-etcd-client",
		"front-proxy-ca", "front-proxy-client",
	}
	etcdPairs = []string{"ca", "server", "peer", "healthcheck-client"}
)

// foreign says why a file stays.
const foreign = "neither hactl nor kubeadm made it"

// etcdManifest is that of a member on this node.
const etcdManifest = "etcd.yaml"

// Left is one thing that a reset leaves alone.
type Left struct {
	What string `json:"what"` // a path, or a few words
	Why  string `json:"why"`
}

// found is what a reset would take away.
type found struct {
	manifests []string // paths
	confs     []string
	certs     []string
	certDirs  []string // to be removed once they are empty, the inner first
	tmp       []string
	kubelet   []string // entries of the kubelet's directory, without the evidence
	evidence  []string // paths
	data      string   // the directory that holds data of etcd, "" for none
	log       string   // the directory of its log, "" if that is in the data
	says      evidence
	left      []Left
}

func (f *found) nothing() bool {
	return len(f.manifests)+len(f.confs)+len(f.certs)+len(f.certDirs)+len(f.tmp)+len(f.kubelet)+len(f.evidence) == 0 && f.data+f.log == ""
}

// find looks at all that a reset may touch.
func (t *Task) find(ctx context.Context) (*found, error) {
	f := &found{}
	for _, look := range []func(context.Context, *found) error{
		t.findEvidence, t.findManifests, t.findConfs, t.findCerts, t.findHardening, t.findTmp, t.findNotes,
		t.findMovedKubelet, // first, because the files in the usual directory say where the others are
		t.findKubelet, t.findData,
	} {
		if err := look(ctx, f); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// names lists the entries of a directory; none if it does not exist or is not a
// directory.
func (t *Task) names(ctx context.Context, dir string) ([]string, error) {
	info, err := t.Host.Stat(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look at %s: %w", dir, err)
	}
	return info.Names, nil
}

// known reports whether an entry has one of the names, or is the temporary file
// of a writer that was killed.
func known(entry string, names []string) bool {
	return slices.ContainsFunc(names, func(n string) bool {
		return entry == n || strings.HasPrefix(entry, host.TempPrefix(n))
	})
}

func (t *Task) manifestDir() string { return cmp.Or(t.Manifests, path.Join(t.Dir, "manifests")) }

func (t *Task) findManifests(ctx context.Context, f *found) error {
	for _, dir := range slices.Compact([]string{path.Join(t.Dir, "manifests"), t.manifestDir()}) {
		if err := t.findManifestsIn(ctx, f, dir); err != nil {
			return err
		}
	}
	return nil
}

func (t *Task) findManifestsIn(ctx context.Context, f *found, dir string) error {
	list, err := t.names(ctx, dir)
	for _, n := range list {
		p := path.Join(dir, n)
		switch {
		case n == etcdManifest && f.says.External:
			f.leave(p, "this etcd is not of the node's own control plane; its pod goes on, and no kubelet looks after it")
		case known(n, manifests), isLeftover(n):
			f.manifests = append(f.manifests, p)
		default:
			f.leave(p, "a static pod that neither hactl nor kubeadm made; it runs again with the next kubelet")
		}
	}
	return err
}

// isLeftover reports whether a name among the manifests is the mark of an unfinished operation.
func isLeftover(name string) bool {
	item, _ := state.Find(state.File, path.Join(config.ManifestsDir, name))
	return item.Reset == state.Remove
}

// findConfs also finds temporary files of manifests, which are written in the
// directory above.
func (t *Task) findConfs(ctx context.Context, f *found) error {
	list, err := t.names(ctx, t.Dir)
	for _, n := range list {
		p := path.Join(t.Dir, n)
		switch {
		case known(n, nodefiles.KubeconfigNames()) || !slices.Contains(manifests, n) && known(n, manifests):
			f.confs = append(f.confs, p)
		case p == nodefiles.IdentityDir:
			if !t.ForgetIdentity {
				f.leave(p, "the identity of this machine, with which it can join again under its name; to remove it too: --forget-identity")
			}
		case p == profile.Dir: // see findHardening
		case p == nodefiles.KineSettings, p == state.KineBeforeMigration: // phase datastore removes it
		case p != t.manifestDir() && p != path.Join(t.Dir, "tmp") && p != t.CertDir:
			f.leave(p, foreign)
		}
	}
	return err
}

func (t *Task) findCerts(ctx context.Context, f *found) error {
	if err := t.findCertsIn(ctx, f, path.Join(t.CertDir, "etcd"), certNames(etcdPairs)); err != nil {
		return err
	}
	names := append(certNames(pairs), "sa.key", "sa.pub", "etcd")
	names = append(names, state.RotationName, nodefiles.RotationKey, nodefiles.SignerCert)
	names = append(names, atrest.FileName, atrest.HistoryName)
	return t.findCertsIn(ctx, f, t.CertDir, names)
}

// certNames are the files of pairs, with the requests for an external CA.
func certNames(pairs []string) []string {
	var names []string
	for _, p := range pairs {
		names = append(names, p+".crt", p+".key", p+".csr")
	}
	return names
}

func (t *Task) findCertsIn(ctx context.Context, f *found, dir string, names []string) error {
	info, err := t.Host.Stat(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("look at %s: %w", dir, err)
	}
	stays := 0
	for _, n := range info.Names {
		p := path.Join(dir, n)
		switch {
		case slices.Contains(f.certDirs, p): // goes with its content
		case n == "etcd" && known(n, names): // has been looked at
			stays++
		case f.says.keeps(p, dir == path.Join(t.CertDir, "etcd")):
			f.leave(p, "it belongs to the external etcd")
			stays++
		case known(n, names):
			f.certs = append(f.certs, p)
		default:
			f.leave(p, foreign)
			stays++
		}
	}
	if stays == 0 && !info.Link {
		f.certDirs = append(f.certDirs, dir)
	}
	return nil
}

func (t *Task) findHardening(ctx context.Context, f *found) error {
	if nodefiles.Any(ctx, t.Host, profile.LogDir) {
		f.leave(profile.LogDir, "the audit log")
	}
	return t.findCertsIn(ctx, f, profile.Dir, profile.FileNames())
}

func (t *Task) findTmp(ctx context.Context, f *found) error {
	dir := path.Join(t.Dir, "tmp")
	list, err := t.names(ctx, dir)
	if err != nil || len(list) == 0 {
		return err
	}
	if !t.CleanTmp {
		f.leave(dir, "what kubeadm keeps for later; to remove it too: --cleanup-tmp-dir")
		return nil
	}
	for _, n := range list {
		f.tmp = append(f.tmp, path.Join(dir, n))
	}
	return nil
}

func (t *Task) findNotes(ctx context.Context, f *found) error {
	for _, file := range state.Leftovers(ctx, t.Host) {
		ofEtcdHost := f.says.External && strings.Contains(file, "etcd") // which the reset leaves running
		if path.Dir(file) != config.ManifestsDir && !ofEtcdHost && nodefiles.Any(ctx, t.Host, file) {
			f.evidence = append(f.evidence, file)
		}
	}
	return nil
}

func (t *Task) findKubelet(ctx context.Context, f *found) error {
	list, err := t.names(ctx, t.KubeletDir)
	for _, n := range list {
		p := path.Join(t.KubeletDir, n)
		switch {
		case p == t.evidencePath() && f.says.External:
			f.leave(p, "it notes what belongs to the external etcd")
		case p == t.Record || p == t.evidencePath():
			f.evidence = append(f.evidence, p)
		default:
			f.kubelet = append(f.kubelet, p)
		}
	}
	return err
}

func (f *found) leave(what, why string) { f.left = append(f.left, Left{what, why}) }

// LeftAlone lists what a reset leaves on the machine, and why: what others
// made, and what other programs may use too.
func LeftAlone(ctx context.Context, t *Task) ([]Left, error) {
	list := slices.Clone(t.left)
	if list == nil {
		f, err := t.find(ctx)
		if err != nil {
			return nil, err
		}
		list = f.left
	}
	names, err := t.names(ctx, "/etc/cni/net.d")
	if err != nil {
		return nil, err
	}
	if len(names) > 0 {
		list = append(list, Left{"/etc/cni/net.d", "the pod network's settings; its interfaces and /var/lib/cni stay too"})
	}
	for _, name := range cnifiles.List(ctx, t.Host) {
		list = append(list, Left{path.Join(cnifiles.Dir, textfile.Foreign(name)), "before this machine gets another pod network, remove it, and reboot"})
	}
	if nodefiles.Any(ctx, t.Host, atrest.SavedDir) {
		list = append(list, Left{atrest.SavedDir, "copies of the keys for encryption at rest; delete them once no data or backup needs them"})
	}
	if t.hasUsers(ctx) {
		list = append(list, Left{"users and groups kubeadm-*", "etcd's data that was moved aside is theirs; once it is gone, too: userdel and groupdel"})
	}
	return append(list,
		Left{"iptables, nftables and IPVS rules", "other programs have theirs among them; a reboot removes those of kube-proxy"},
		Left{"kubeconfig files in home directories", "such as ~/.kube/config"},
	), nil
}

// hasUsers reports whether the machine has the users of a control plane that
// ran without root (phases/controlplane/rootless).
func (t *Task) hasUsers(ctx context.Context) bool {
	data, err := t.Host.ReadFile(ctx, "/etc/passwd")
	return err == nil && strings.Contains("\n"+string(data), "\nkubeadm-etcd:")
}
