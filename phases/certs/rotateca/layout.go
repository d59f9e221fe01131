package rotateca

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	etcdPod    = "etcd"
	apiServer  = "kube-apiserver"
	controller = "kube-controller-manager"
	scheduler  = "kube-scheduler"
)

// layout lists the files in which a host may have the keys: the usual ones, and those that its
// components are started with. Their content decides which key they belong to.
type layout struct {
	pods map[string]*corev1.Pod
	// anchors has the file that defines each key on this host.
	anchors map[Key]string
	// bundles hold what is trusted, signers only the certificate that signs, keys its private key.
	bundles, signers, keys []string
	leaves                 []keypair.Files
	kubeconfigs            []string
	// etcdClient is the leaf with which the host logs in to etcd.
	etcdClient keypair.Files
	// kubeletServing is the certificate that the kubelet serves.
	kubeletServing string
}

// signingFlags returns the prefixes of the controller manager's flags for signing pairs.
func signingFlags() []string {
	const prefix = "cluster-signing"
	return []string{
		prefix, prefix + "-kubelet-client", prefix + "-kubelet-serving", prefix + "-kube-apiserver-client", prefix + "-legacy-unknown",
	}
}

// flag returns the value of a component's flag, "" without the component.
func (t *Task) flag(component, name string) string {
	if pod := t.layout.pods[component]; pod != nil {
		value, _ := staticpod.Flag(pod, name)
		return value
	}
	if component == etcdPod && t.Member != nil {
		return t.Member.Flags(name)
	}
	return ""
}

// flagFile returns the host's file that a flag names.
func (t *Task) flagFile(component, name string) string {
	file := t.flag(component, name)
	if pod := t.layout.pods[component]; pod != nil && file != "" {
		file, _ = staticpod.HostPath(pod, file)
	}
	return file
}

func (t *Task) flagPair(component, cert, key string) keypair.Files {
	return keypair.Files{Cert: t.flagFile(component, cert), Key: t.flagFile(component, key)}
}

func (t *Task) readHost(ctx context.Context) error {
	if err := t.readState(ctx); err != nil {
		return err
	}
	return t.readLayout(ctx)
}

func (t *Task) readLayout(ctx context.Context) error {
	t.layout = layout{pods: map[string]*corev1.Pod{}, anchors: map[Key]string{}}
	l := &t.layout
	for _, component := range nodefiles.StaticPods() {
		pod, err := staticpod.Read(ctx, t.Host, config.ManifestsDir, component)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		l.pods[component] = pod
	}
	if t.Member == nil {
		t.addKubelet(ctx)
	}
	t.addComponents()
	t.addKubeconfigs(ctx)
	for _, list := range []*[]string{&l.bundles, &l.signers, &l.keys} {
		slices.Sort(*list)
		*list = slices.DeleteFunc(slices.Compact(*list), func(file string) bool { return !nodefiles.Any(ctx, t.Host, file) })
	}
	l.signers = slices.DeleteFunc(l.signers, func(file string) bool { return slices.Contains(l.bundles, file) })
	slices.SortStableFunc(l.leaves, func(a, b keypair.Files) int { return cmp.Compare(a.Cert, b.Cert) })
	l.leaves = slices.CompactFunc(l.leaves, func(a, b keypair.Files) bool { return a.Cert == b.Cert })
	l.leaves = slices.DeleteFunc(l.leaves, func(f keypair.Files) bool {
		return !nodefiles.Any(ctx, t.Host, f.Cert) || !nodefiles.Any(ctx, t.Host, f.Key)
	})
	return nil
}

func (t *Task) addComponents() {
	l := &t.layout
	switch {
	case t.Plane != nil:
		l.etcdClient = t.flagPair(apiServer, "etcd-certfile", "etcd-keyfile")
		l.anchors = map[Key]string{
			ClusterCA: t.flagFile(apiServer, "client-ca-file"), FrontProxyCA: t.flagFile(apiServer, "requestheader-client-ca-file"),
			EtcdCA: t.flagFile(apiServer, "etcd-cafile"), ServiceAccount: t.flagFile(apiServer, "service-account-key-file"),
		}
	case t.Member != nil:
		l.etcdClient = keypair.Pair(t.file("etcd/healthcheck-client"))
		l.anchors[EtcdCA] = t.flagFile(etcdPod, "trusted-ca-file")
	default:
		l.bundles = append(l.bundles, l.anchors[ClusterCA], t.file("ca.crt"))
		return
	}
	for k, file := range l.anchors {
		l.bundles, l.keys = append(l.bundles, file, k.files(t.CertDir).Cert), append(l.keys, k.files(t.CertDir).Key)
	}
	for _, component := range nodefiles.StaticPods() {
		for _, flag := range []string{
			"client-ca-file", "requestheader-client-ca-file", "kubelet-certificate-authority", "root-ca-file",
			"trusted-ca-file", "peer-trusted-ca-file",
		} {
			l.bundles = append(l.bundles, t.flagFile(component, flag))
		}
		l.leaves = append(l.leaves, t.flagPair(component, "tls-cert-file", "tls-private-key-file"))
		l.kubeconfigs = append(l.kubeconfigs, t.flagFile(component, "kubeconfig"))
	}
	l.signers = append(l.signers, t.file(nodefiles.SignerCert))
	for _, prefix := range signingFlags() {
		l.signers = append(l.signers, t.flagFile(controller, prefix+"-cert-file"))
		l.keys = append(l.keys, t.flagFile(controller, prefix+"-key-file"))
	}
	l.keys = append(l.keys, t.flagFile(apiServer, "service-account-signing-key-file"),
		t.flagFile(controller, "service-account-private-key-file"))
	l.leaves = append(l.leaves, l.etcdClient,
		t.flagPair(apiServer, "kubelet-client-certificate", "kubelet-client-key"),
		t.flagPair(apiServer, "proxy-client-cert-file", "proxy-client-key-file"),
		t.flagPair(etcdPod, "cert-file", "key-file"), t.flagPair(etcdPod, "peer-cert-file", "peer-key-file"))
	for _, base := range []string{"apiserver-etcd-client", "etcd/server", "etcd/peer", "etcd/healthcheck-client"} {
		l.leaves = append(l.leaves, keypair.Pair(t.file(base)))
	}
}

func (t *Task) addKubelet(ctx context.Context) {
	l, s := &t.layout, kubeletconf.Read(ctx, t.Host)
	var settings struct {
		Authentication struct{ X509 struct{ ClientCAFile string } }
	}
	for _, file := range s.Files {
		data, _ := t.Host.ReadFile(ctx, file)
		_ = yaml.Unmarshal(data, &settings) // kubeletconf has decoded it
	}
	flag, _ := s.Command.Flag("client-ca-file")
	l.anchors[ClusterCA] = cmp.Or(flag, settings.Authentication.X509.ClientCAFile, t.file("ca.crt"))
	l.bundles = append(l.bundles, l.anchors[ClusterCA])
	cert, key := s.ServingPair(ctx, t.Host)
	l.kubeletServing = cert
	l.leaves = append(l.leaves, keypair.Files{Cert: cert, Key: key}, keypair.Files{Cert: s.ClientCert(), Key: s.ClientCert()})
	l.kubeconfigs = append(append(l.kubeconfigs, s.Kubeconfig), t.Kubeconfigs...)
	dir, _ := t.Host.Stat(ctx, config.KubernetesDir)
	for _, name := range dir.Names {
		if path.Ext(name) == ".conf" {
			l.kubeconfigs = append(l.kubeconfigs, nodefiles.Conf(name))
		}
	}
}

// addKubeconfigs drops what is not a kubeconfig, and adds the files that the others name.
func (t *Task) addKubeconfigs(ctx context.Context) {
	l := &t.layout
	candidates := slices.Compact(slices.Sorted(slices.Values(l.kubeconfigs)))
	l.kubeconfigs = nil
	for _, file := range candidates {
		k, err := nodefiles.ReadKubeconfig(ctx, t.Host, file)
		if err != nil {
			continue
		}
		resolve := func(name string) string {
			if name == "" || path.IsAbs(name) {
				return name
			}
			return path.Join(path.Dir(file), name)
		}
		l.kubeconfigs = append(l.kubeconfigs, file)
		for _, c := range k.Clusters {
			l.bundles = append(l.bundles, resolve(c.CertificateAuthority))
		}
		for _, u := range k.AuthInfos {
			l.leaves = append(l.leaves, keypair.Files{Cert: resolve(u.ClientCertificate), Key: resolve(u.ClientKey)})
		}
	}
}

// anchorsOf returns what this host trusts for a key.
func (t *Task) anchorsOf(ctx context.Context, k Key) []anchor {
	data, _ := t.Host.ReadFile(ctx, t.layout.anchors[k])
	return parseAnchors(data)
}

// pair returns what can be read of a certificate and its key.
func (t *Task) pair(ctx context.Context, f keypair.Files) certs.Pair {
	pair, _ := keypair.Load(keypair.From(ctx, t.Host), f)
	return pair
}
