package snapshot

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// byHand is the way that remains for a file of etcdctl that hactl cannot complete.
const byHand = "restore it with etcdutl snapshot restore, then run hactl init with the cluster's configuration"

// OpenAny is Open, but also takes a file of etcdctl snapshot save. That has only the database:
// the manifests come from the mirror pods in it, those of node if that was a control plane, and
// the certificates and keys from this machine.
func OpenAny(ctx context.Context, h host.Host, file string, key sealed.Key, node string) (*Content, error) {
	if !isDatabase(ctx, h, file) {
		return Open(ctx, h, file, key)
	}
	if key.Encrypted || len(key.Identities) > 0 {
		return nil, faults.CodeUnsafe.Fault(file+" is an unencrypted file of etcdctl, although a key to open it is given", nil,
			"if you saved it with etcdctl, leave out --passphrase-file and --identity", "if not, it was replaced: use another snapshot")
	}
	db, err := database.NewScratch()
	if err != nil {
		return nil, err
	}
	c := &Content{DatabaseOnly: true, db: db, files: archived{}}
	if err = c.readDatabase(ctx, h, file); err == nil {
		err = c.readMirrorPods(ctx, node)
	}
	if err == nil {
		err = c.readMachine(ctx, h)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// isDatabase reports whether a file has the magic number of bbolt, after the header of its first page.
func isDatabase(ctx context.Context, files host.Files, file string) bool {
	f, err := files.Open(ctx, file)
	if err != nil {
		return false
	}
	defer f.Close()
	var magic [4]byte
	_, err = f.ReadAt(magic[:], 16)
	return err == nil && binary.LittleEndian.Uint32(magic[:]) == 0xED0CDAED
}

func (c *Content) readDatabase(ctx context.Context, h host.Host, file string) error {
	info, err := h.Stat(ctx, file)
	if err != nil {
		return err
	}
	if err := checkSpace(ctx, h, database.ScratchDir, info.Size); err != nil {
		return err
	}
	f, err := h.Open(ctx, file)
	if err != nil {
		return err
	}
	defer f.Close()
	id, sum := sha256.New(), &etcd.SnapshotSum{}
	if _, err := io.CopyN(io.MultiWriter(metered(ctx, c.db, "copied", info.Size), id, sum), f, info.Size); err != nil {
		return fmt.Errorf("read %s: %w", file, err)
	}
	c.Name, c.Size, c.Time, c.ID = file, info.Size, info.Changed.UTC(), fmt.Sprintf("%x", id.Sum(nil))
	if err = sum.Check(); err == nil {
		c.summary, err = database.Summarize(c.db)
		c.Revision, c.Keys = c.summary.Revision, c.summary.Keys
	}
	if err != nil {
		return faults.CodeUnsafe.Fault(file+" is not a complete file of etcdctl snapshot save", err,
			"copy it again", "if it was taken from etcd's data directory, it has no checksum: "+byHand)
	}
	return nil
}

// readMirrorPods takes the static pods of one control plane for its manifests. Those of other
// nodes do not count: a kubelet can publish any pod.
func (c *Content) readMirrorPods(ctx context.Context, preferred string) error {
	values, err := database.Values(ctx, c.db, nodes, pods)
	if err != nil {
		return err
	}
	planes := map[string]map[string]*corev1.Pod{}
	for key, value := range values {
		pod, node := &corev1.Pod{}, &corev1.Node{}
		if !strings.HasPrefix(key, pods) || decode(value, pod) != nil || decode(values[nodes+pod.Spec.NodeName], node) != nil {
			continue
		}
		if metav1.HasAnnotation(pod.ObjectMeta, corev1.MirrorPodAnnotationKey) && metav1.HasLabel(node.ObjectMeta, config.ControlPlaneRole) && len(pod.Spec.Containers) > 0 {
			if planes[node.Name] == nil {
				planes[node.Name] = map[string]*corev1.Pod{}
			}
			planes[node.Name][strings.TrimSuffix(pod.Name, "-"+node.Name)] = pod
		}
	}
	for _, name := range append([]string{preferred}, slices.Sorted(maps.Keys(planes))...) {
		if found := planes[name]; found[roster.APIServer] != nil && found[roster.Etcd] != nil {
			c.Node, c.KubernetesVersion = name, roster.Tag(found[roster.APIServer].Spec.Containers[0].Image)
			c.EtcdVersion = roster.Tag(found[roster.Etcd].Spec.Containers[0].Image)
			return c.addManifests(found)
		}
	}
	return faults.CodeUnsafe.Fault(c.Name+" does not show how a control plane ran its API server and its etcd",
		errors.New("etcd was external, or the pods in the database are missing or encrypted"), byHand)
}

func (c *Content) addManifests(mirrors map[string]*corev1.Pod) (err error) {
	for name, mirror := range mirrors {
		pod := &corev1.Pod{
			TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
			ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: mirror.Namespace, Labels: mirror.Labels, Annotations: mirror.Annotations},
			Spec:       mirror.Spec,
		}
		pod.Spec.NodeName = ""
		maps.DeleteFunc(pod.Annotations, func(key, _ string) bool { return strings.HasPrefix(key, "kubernetes.io/config.") })
		if !roster.IsHost(name) {
			return fmt.Errorf("%q in %s is not the name of a pod", name, c.Name)
		}
		if c.files["node"+staticpod.Path(config.ManifestsDir, name)], err = yaml.Marshal(pod); err != nil {
			return err
		}
	}
	return nil
}

// readMachine adds this machine's certificates and encryption keys, if they are the cluster's.
func (c *Content) readMachine(ctx context.Context, h host.Files) error {
	server, err := staticpod.Read(ctx, c.files, config.ManifestsDir, roster.APIServer)
	if err != nil {
		return err
	}
	ca, keys := hostFile(server, "client-ca-file"), hostFile(server, "encryption-provider-config")
	files := []string{keys}
	for _, dir := range []string{path.Dir(ca), path.Join(path.Dir(ca), "etcd")} {
		info, _ := h.Stat(ctx, dir)
		for _, name := range info.Names {
			files = append(files, path.Join(dir, name))
		}
	}
	for _, file := range files {
		if data, err := h.ReadHead(ctx, file, maxMounted); err == nil {
			c.files["node"+file] = data
		}
	}
	const fix = "a file of etcdctl has no certificates or keys: copy those of the cluster to where they were"
	for _, file := range []string{ca, keys} {
		if file != "" && c.files["node"+file] == nil {
			return faults.CodeUsage.Fault(fmt.Sprintf("the cluster of %s needs %q, which cannot be read on this machine", c.Name, file), nil, fix)
		}
	}
	values, err := database.Values(ctx, c.db, rootCA)
	if err != nil {
		return err
	}
	o := objects{keys: c.files.storageKeys()}
	root, _ := o.open(rootCA, values[rootCA])
	if begin := bytes.Index(root, []byte("-----BEGIN")); begin >= 0 && !certs.Overlap(c.files["node"+ca], certs.Blocks(root[begin:])) {
		return faults.CodeUnsafe.Fault(ca+" is not the CA of the cluster of "+c.Name, nil, fix)
	}
	return nil
}

// hostFile returns where the node has the file that a flag of a pod names, "" without the flag.
func hostFile(pod *corev1.Pod, flag string) string {
	inside, _ := staticpod.Flag(pod, flag)
	file, _ := staticpod.HostPath(pod, inside)
	return file
}
