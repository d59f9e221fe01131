package apptest

import (
	"context"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	KubeletConf   = "/etc/kubernetes/kubelet.conf"
	BootstrapConf = "/etc/kubernetes/bootstrap-kubelet.conf"
	clientPEM     = "/var/lib/kubelet/pki/kubelet-client-current.pem"
	etcdLog       = "/var/lib/etcd/member/wal/0000000000000000-0000000000000000.wal"
)

// joinHost is the machine as its hactl sees it. Its kubelet sees manifests.
type joinHost struct {
	Counted
	w *JoinWorld
}

func (h joinHost) WriteFile(ctx context.Context, name string, data []byte, perm fs.FileMode) error {
	if err := h.w.changed("write " + name); err != nil {
		return err
	}
	if strings.HasPrefix(name, config.ManifestsDir) {
		h.w.later()
	}
	h.w.checkFile(name)
	h.parents(name)
	return h.Memory.WriteFile(ctx, name, data, perm)
}

func (h joinHost) Rename(ctx context.Context, from, to string) error {
	if err := h.w.changed("write " + to); err != nil {
		return err
	}
	if strings.HasPrefix(to, config.ManifestsDir) {
		h.w.later()
	}
	return h.Memory.Rename(ctx, from, to)
}

func (h joinHost) Mkdir(ctx context.Context, name string, perm fs.FileMode) error {
	if info, err := h.Stat(ctx, name); err != nil || info.Mode.Perm() != perm {
		if err := h.w.changed("mkdir " + name); err != nil {
			return err
		}
	}
	h.parents(name)
	return h.Memory.Mkdir(ctx, name, perm)
}

// parents notes the directories that come to be with a path.
func (h joinHost) parents(name string) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	for dir := path.Dir(name); !h.w.Has(dir); dir = path.Dir(dir) {
		h.w.Done["mkdir "+dir] = true
	}
}

func (h joinHost) Remove(ctx context.Context, name string) error {
	if _, err := h.Stat(ctx, name); err == nil {
		if err := h.w.changed("remove " + name); err != nil {
			return err
		}
	}
	if name == EtcdManifest {
		_ = h.w.Etcd.Kill(h.w.NodeName) // if it runs
	}
	return h.Memory.Remove(ctx, name)
}

func (h joinHost) RemoveAll(ctx context.Context, names ...string) error {
	if err := h.w.changed("remove " + strings.Join(names, ", ")); err != nil {
		return err
	}
	return h.Memory.RemoveAll(ctx, names...)
}

// ownServer is the API by this machine's own server.
type ownServer struct {
	kube.API
	w *JoinWorld
}

func (s ownServer) refused() error {
	if s.w.Serving.Load() {
		return nil
	}
	return syscall.ECONNREFUSED
}

func (s ownServer) Get(ctx context.Context, obj kube.Object) error {
	if err := s.refused(); err != nil {
		return err
	}
	return s.API.Get(ctx, obj)
}

func (s ownServer) List(ctx context.Context, list runtime.Object, namespace, selector string) error {
	if err := s.refused(); err != nil {
		return err
	}
	return s.API.List(ctx, list, namespace, selector)
}

func (s ownServer) Update(ctx context.Context, obj kube.Object) error {
	if err := s.refused(); err != nil {
		return err
	}
	return s.API.Update(ctx, obj)
}

func (s ownServer) Raw(ctx context.Context, path string) ([]byte, error) {
	if err := s.refused(); err != nil {
		return nil, err
	}
	return s.API.Raw(ctx, path)
}

// Has says whether a file is on the machine.
func (w *JoinWorld) Has(name string) bool {
	_, err := w.Host.Stat(context.Background(), name)
	return err == nil
}

// kubelet does what it would do once it has seen what is there: it gets its
// certificate, runs the static pods, and registers the node.
func (w *JoinWorld) kubelet() {
	w.syncing.Lock()
	defer w.syncing.Unlock()
	if !w.Running.Load() || !w.Has("/var/lib/kubelet/config.yaml") {
		return
	}
	if !w.Has(KubeletConf) && !w.Has(BootstrapConf) {
		return
	}
	if w.Has(EtcdManifest) && !w.bootEtcd() {
		return
	}
	if w.Has("/etc/kubernetes/manifests/kube-apiserver.yaml") {
		if !w.Has(EtcdManifest) {
			return // its API server has no etcd yet
		}
		w.Serving.Store(true)
		w.mirror(w.Host, w.NodeName, "kube-apiserver")
	}
	w.bootstrap()
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: w.NodeName}}
	if w.API.Get(context.Background(), n) == nil {
		return
	}
	n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: w.addr}}
	if err := w.API.Set(n); err != nil {
		w.T.Error(err)
	}
}

// bootEtcd starts the member of the manifest if it was added. Without data,
// it wants to be told of all members.
func (w *JoinWorld) bootEtcd() bool {
	ctx := context.Background()
	pod, err := staticpod.Read(ctx, w.Host, config.ManifestsDir, "etcd")
	if err != nil {
		return false
	}
	own, _ := staticpod.Flag(pod, "initial-advertise-peer-urls")
	told, _ := staticpod.Flag(pod, "initial-cluster")
	list, err := w.Etcd.Members(ctx)
	if err != nil {
		return false
	}
	for _, m := range list {
		if !w.Has(etcdLog) && !strings.Contains(told, m.PeerURLs[0]) {
			return false
		}
	}
	for _, m := range list {
		if !m.HasPeer(own) {
			continue
		}
		if !w.Has(etcdLog) {
			w.File(etcdLog, string(walHead(m.ID)), 0o600)
			w.ownData(pod)
		}
		if w.Etcd.Start(own, w.NodeName) != nil || w.Etcd.Sync(w.NodeName) != nil {
			return false
		}
		w.mirror(w.Host, w.NodeName, "etcd")
		return true
	}
	return false
}

// ownData makes what etcd has written its user's, if the pod has one.
func (w *JoinWorld) ownData(pod *corev1.Pod) {
	s := pod.Spec.SecurityContext
	for file := etcdLog; s.RunAsUser != nil && file != "/var/lib/etcd"; file = path.Dir(file) {
		if err := w.Host.Chown(w.T.Context(), file, host.Owner{User: *s.RunAsUser, Group: *s.RunAsGroup}, 0o700); err != nil {
			w.T.Error(err)
		}
	}
}

// walHead is the head of a log of the cluster that etcdtest.Memory is, which says
// whose it is.
func walHead(id uint64) []byte {
	meta := binary.AppendUvarint([]byte{1 << 3}, id)
	meta = binary.AppendUvarint(append(meta, 2<<3), 0xcdf818194e3a8c32)
	record := append([]byte{1 << 3, 1, 2 << 3, 0, 3<<3 | 2, byte(len(meta))}, meta...)
	var log []byte
	for _, r := range [][]byte{{1 << 3, 4, 2 << 3, 0}, record} {
		pad := (8 - len(r)%8) % 8
		head := uint64(len(r))
		if pad > 0 {
			head |= uint64(0x80|pad) << 56
		}
		log = binary.LittleEndian.AppendUint64(log, head)
		log = append(append(log, r...), make([]byte, pad)...)
	}
	return log
}

// mirror shows the static pod of a node in the API.
func (w *JoinWorld) mirror(files host.Files, node, name string) {
	pod, err := staticpod.Read(context.Background(), files, config.ManifestsDir, name)
	if errors.Is(err, fs.ErrNotExist) || err != nil && w.Edited.Load() {
		return // it was removed meanwhile, or a person has broken it
	}
	if err != nil {
		w.T.Error(err)
		return
	}
	pod.Name, pod.Spec.NodeName = name+"-"+node, node
	if err := w.API.Set(pod); err != nil {
		w.T.Error(err)
	}
}

// bootstrap gives the kubelet its certificate, signed by the cluster.
func (w *JoinWorld) bootstrap() {
	ctx := context.Background()
	if w.Has(clientPEM) {
		return
	}
	key, err := certs.NewKey(certs.ECDSAP256)
	if err != nil {
		w.T.Error(err)
		return
	}
	pair, err := w.authority().Issue(certs.Leaf{
		CommonName: "system:node:" + w.NodeName, Organizations: []string{"system:nodes"}, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, key, w.Now())
	if err != nil {
		w.T.Error(err)
		return
	}
	private, err := certs.EncodeKey(key)
	if err != nil {
		w.T.Error(err)
		return
	}
	w.File(clientPEM, string(slices.Concat(certs.EncodeCert(pair.Cert), private)), 0o600)
	if w.Has(KubeletConf) {
		return
	}
	data, err := w.Host.ReadFile(ctx, BootstrapConf)
	if err != nil {
		w.T.Error(err)
		return
	}
	conf, err := clientcmd.Load(data)
	if err != nil {
		w.T.Error(err)
		return
	}
	cluster := conf.Clusters[conf.Contexts[conf.CurrentContext].Cluster]
	user := &api.AuthInfo{ClientCertificate: clientPEM, ClientKey: clientPEM}
	w.File(KubeletConf, KubeconfigText(w.T, KubeconfigOf(cluster.Server, cluster.CertificateAuthorityData, user)), 0o600)
}

// Waiting is a worker whose kubelet has written its file and has no
// certificate yet.
func (w *JoinWorld) Waiting() {
	ca := w.Read(w.First.Host, "/etc/kubernetes/pki/ca.crt")
	user := &api.AuthInfo{ClientCertificate: clientPEM, ClientKey: clientPEM}
	w.File(KubeletConf, KubeconfigText(w.T, KubeconfigOf("https://lb.example.com:6443", ca, user)), 0o600)
	w.File(BootstrapConf, KubeconfigText(w.T, KubeconfigOf("https://lb.example.com:6443", ca, &api.AuthInfo{Token: KnownToken})), 0o600)
}
