package rotateca

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	pki           = config.DefaultCertsDir + "/"
	kubeletClient = config.KubeletDir + "/pki/kubelet-client-current.pem"
)

var errPower = errors.New("the power has failed")

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// world is a cluster in memory whose servers read what they trust only when they start.
type world struct {
	t        *testing.T
	api      *kubetest.Memory
	machines []*machine
	cas      map[Key]*certs.Authority
	secret   config.Secret
	secrets  corev1.SecretList
	external *keyValues // nil with a stacked etcd
	// pods answer at their addresses.
	pods map[string]func(context.Context, Question) (Answer, error)
	// fails is asked before each change of a machine.
	fails func(change string) bool
}

type machine struct {
	*hosttest.Memory
	cri.Runtime
	w       *world
	name    string
	started map[string]time.Time
	loaded  map[string]map[string][]byte // by process and file
	off     bool
}

func newCA(name string) *certs.Authority {
	return must(certs.NewAuthority(certs.AuthoritySpec{CommonName: name}, must(certs.NewKey(certs.ECDSAP256)), time.Now()))
}

func issue(ca *certs.Authority, name string) Credential {
	usages := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	leaf := certs.Leaf{CommonName: name, DNSNames: []string{config.ServerName}, Usages: usages}
	pair := must(ca.Issue(leaf, must(certs.NewKey(certs.ECDSAP256)), time.Now()))
	return Credential{Cert: certs.EncodeCert(pair.Cert), Key: must(certs.EncodeKey(pair.Key))}
}

// newWorld makes control planes of the names that begin with "cp", and workers of the others.
func newWorld(t *testing.T, names ...string) *world {
	w := &world{t: t, api: kubetest.NewMemory(), cas: map[Key]*certs.Authority{}, secret: config.Secret(certs.NewCertificateKey())}
	w.fails = func(string) bool { return false }
	for _, k := range Keys() {
		w.cas[k] = newCA(k.commonName())
	}
	check(w.api.Set(&corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespacePublic, Name: probeAccount}}))
	w.api.HandleRaw("/api/v1/secrets", func() ([]byte, error) { return json.Marshal(w.secrets) })
	for _, path := range []string{apiServicesPath, crdPath, mutatingPath, validatingPath} {
		w.list(path, "")
	}
	w.pods = map[string]func(context.Context, Question) (Answer, error){}
	w.api.Intercept(w.signRequest)
	for _, name := range names {
		w.add(name).install()
	}
	return w
}

func (w *world) add(name string) *machine {
	m := &machine{Memory: hosttest.NewMemory(), w: w, name: name, started: map[string]time.Time{}, loaded: map[string]map[string][]byte{}}
	w.machines = append(w.machines, m)
	return m
}

func (w *world) signRequest(verb kube.Verb, obj runtime.Object) error {
	r, ok := obj.(*certificatesv1.CertificateSigningRequest)
	if !ok || verb != kubetest.Get {
		return nil
	}
	check(w.api.Overlay.Get(w.t.Context(), r))
	request, cp := must(certs.ParseRequest(r.Spec.Request)), w.machines[0]
	template := &x509.Certificate{Subject: request.Subject, NotBefore: time.Now(), NotAfter: time.Now().AddDate(1, 0, 0)}
	ca, key := must(certs.ParseCerts(cp.read(pki + nodefiles.SignerCert)))[0], must(certs.ParseKey(cp.read(pki+"ca.key")))
	der := must(x509.CreateCertificate(rand.Reader, template, ca, request.PublicKey, key))
	r.Status.Certificate = certs.EncodeCert(&x509.Certificate{Raw: der})
	return w.api.Set(r)
}

func (m *machine) isPlane() bool { return strings.HasPrefix(m.name, "cp") }

func (m *machine) read(file string) []byte {
	return must(nodefiles.ReadIfExists(m.w.t.Context(), m, file))
}

func (m *machine) write(file string, data []byte) {
	check(m.Memory.WriteFile(m.w.t.Context(), file, data, 0o600))
}

func (m *machine) writeCA(f keypair.Files, ca *certs.Authority) {
	m.write(f.Cert, certs.EncodeCert(ca.Cert))
	m.write(f.Key, must(certs.EncodeKey(ca.Key)))
}

func (m *machine) writeLeaf(base string, k Key) {
	c := issue(m.w.cas[k], base)
	m.write(pki+base+".crt", c.Cert)
	m.write(pki+base+".key", c.Key)
}

func (m *machine) kubeconfig(name, user string) {
	m.write(nodefiles.Conf(name), fmt.Appendf(nil, `current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {certificate-authority-data: %s}}]
users: [{name: u, user: {%s}}]`, must(json.Marshal(m.read(pki+"ca.crt"))), user))
}

func (m *machine) install() {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: m.name}}
	client := issue(m.w.cas[ClusterCA], nodeUser+m.name)
	m.write(pki+"ca.crt", certs.EncodeCert(m.w.cas[ClusterCA].Cert))
	m.write(kubeletClient, slices.Concat(client.Cert, client.Key))
	m.kubeconfig("kubelet.conf", "client-certificate: "+kubeletClient+", client-key: "+kubeletClient)
	m.HandleService(config.KubeletUnit, func(host.ServiceAction) error { return m.start(kubelet) })
	check(m.start(kubelet))
	if m.isPlane() {
		node.Labels = map[string]string{config.ControlPlaneRole: ""}
		m.installPlane()
	}
	check(m.w.api.Set(node))
}

func (m *machine) installPlane() {
	for k, ca := range m.w.cas {
		m.writeCA(k.files(config.DefaultCertsDir), ca)
	}
	m.write(pki+"sa.pub", must(certs.EncodePublicKey(m.w.cas[ServiceAccount].Key.Public())))
	for base, k := range map[string]Key{"apiserver": ClusterCA, "front-proxy-client": FrontProxyCA, "etcd/server": EtcdCA} {
		m.writeLeaf(base, k)
	}
	m.writeLeaf("apiserver-etcd-client", EtcdCA)
	admin := issue(m.w.cas[ClusterCA], "admin")
	m.kubeconfig("admin.conf", fmt.Sprintf("client-certificate-data: %s, client-key-data: %s",
		must(json.Marshal(admin.Cert)), must(json.Marshal(admin.Key))))
	for component, flags := range map[string]string{
		etcdPod: "--advertise-client-urls=https://HOST:2379, --trusted-ca-file=~etcd/ca.crt, " +
			"--cert-file=~etcd/server.crt, --key-file=~etcd/server.key",
		apiServer: `--advertise-address=HOST, --secure-port=6443, --client-ca-file=~ca.crt, --etcd-cafile=~etcd/ca.crt,
 --tls-cert-file=~apiserver.crt, --tls-private-key-file=~apiserver.key, --service-account-key-file=~sa.pub,
 --requestheader-client-ca-file=~front-proxy-ca.crt, --requestheader-username-headers=User,
 --etcd-certfile=~apiserver-etcd-client.crt, --etcd-keyfile=~apiserver-etcd-client.key,
 --proxy-client-cert-file=~front-proxy-client.crt, --proxy-client-key-file=~front-proxy-client.key`,
		controller: "--cluster-signing-cert-file=~ca.crt",
	} {
		flags = strings.NewReplacer("HOST", m.name, "~", pki).Replace(flags)
		m.write(staticpod.Path(config.ManifestsDir, component), []byte("# edited\nspec: {containers: [{command: ["+flags+"]}]}"))
	}
	check(m.Restart(m.w.t.Context(), nodefiles.StaticPods()...))
	pod := &corev1.Pod{ObjectMeta: inSystem(apiServer + "-" + m.name), Spec: corev1.PodSpec{NodeName: m.name}}
	pod.Labels, pod.Annotations = map[string]string{"component": apiServer}, map[string]string{roster.APIServerAddress: m.name + ":6443"}
	check(m.w.api.Set(pod))
}

// files returns all that a rotation may change.
func (m *machine) files() map[string][]byte {
	found := map[string][]byte{kubeletClient: m.read(kubeletClient)}
	for _, dir := range []string{config.KubernetesDir, config.ManifestsDir, pki, pki + "etcd"} {
		info, _ := m.Stat(m.w.t.Context(), dir)
		for _, name := range info.Names {
			if path.Ext(name) != "" {
				found[path.Join(dir, name)] = m.read(path.Join(dir, name))
			}
		}
	}
	return found
}

func (m *machine) start(process string) error {
	if m.w.fails("start " + process) {
		return errPower
	}
	m.started[process], m.loaded[process] = time.Now(), m.files()
	switch process {
	case kubelet:
		m.SetService(config.KubeletUnit, host.ServiceStatus{Active: true, Started: time.Now()})
	case controller:
		return m.w.api.Set(&corev1.ConfigMap{ObjectMeta: inSystem(rootCA), Data: map[string]string{"ca.crt": string(m.read(pki + "ca.crt"))}})
	}
	return nil
}

func (m *machine) WriteFile(ctx context.Context, file string, data []byte, perm fs.FileMode) error {
	if m.w.fails("write " + file + digest(m.read(file))) {
		return errPower
	}
	return m.Memory.WriteFile(ctx, file, data, perm)
}

func (m *machine) ReplaceFiles(_ context.Context, files ...host.Content) error {
	time.Sleep(time.Second)
	for _, f := range files {
		if m.w.fails("replace " + f.Path) {
			return errPower
		}
		m.write(f.Path, f.Data)
		if f.Path == pki+"front-proxy-ca.crt" {
			m.w.delegate(f.Data)
		}
	}
	return nil
}

// delegate publishes CAs to aggregated API servers. As real API servers do, it removes none.
func (w *world) delegate(bundle []byte) {
	const field = "requestheader-client-ca-file"
	cm := delegatedTrust()
	check(ignoreNotFound(w.api.Get(w.t.Context(), cm)))
	cm.Data = map[string]string{field: cm.Data[field] + string(bundle)}
	check(w.api.Set(cm))
}

func (m *machine) Containers(_ context.Context, f cri.Filter) ([]cri.Container, error) {
	return []cri.Container{{CreatedAt: m.started[f.Name]}}, nil
}

func (m *machine) Check(context.Context, ...string) error { return nil }

func (m *machine) Restart(_ context.Context, components ...string) error {
	for _, c := range components {
		if err := m.start(c); err != nil {
			return err
		}
	}
	return nil
}

func (m *machine) Swap(_ context.Context, manifests map[string][]byte) error {
	m.write(staticpod.Path(config.ManifestsDir, controller), manifests[controller])
	return m.start(controller)
}

func (m *machine) run(r Request) (*Result, error) {
	time.Sleep(time.Second)
	return Run(m.w.t.Context(), m.task(r), workflow.Options{})
}

func (m *machine) status() (*Result, error) { return Status(m.w.t.Context(), m.task(Request{})) }

func (m *machine) task(r Request) *Task {
	r.Secret = cmp.Or(r.Secret, m.w.secret)
	t := &Task{
		Request: r, Host: m, Name: m.name, CertDir: config.DefaultCertsDir, Runtime: m, Ask: m.w.ask, Now: time.Now,
		Connect: func(context.Context) kube.API { return m.w.api },
	}
	if m.isPlane() {
		t.Plane = &ControlPlane{
			Restarter: m, Members: m.w.members,
			RestartMounters: func(context.Context, []string) ([]string, error) { return nil, nil },
			Settled:         func(context.Context, kube.API) (*config.Cluster, error) { return &config.Cluster{}, nil },
		}
	}
	m.connectExternal(t)
	return t
}

func (w *world) members(context.Context) (list []etcd.Member, _ error) {
	for _, m := range w.machines {
		if m.loaded[etcdPod] != nil {
			list = append(list, etcd.Member{Name: m.name, ClientURLs: []string{etcd.ClientURL(m.name)}})
		}
	}
	return list, nil
}

func (w *world) machine(name string) *machine {
	return w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.name == name })]
}

// trusts verifies a chain as TLS does.
func trusts(bundle, chain []byte) bool {
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	o.Roots.AppendCertsFromPEM(bundle)
	o.Intermediates.AppendCertsFromPEM(chain)
	list, err := certs.ParseCerts(chain)
	if err == nil {
		_, err = list[0].Verify(o)
	}
	return err == nil
}

func (m *machine) token() string {
	return must(jwt.New(jwt.SigningMethodES256).SignedString(must(certs.ParseKey(m.loaded[apiServer][pki+"sa.key"]))))
}

func (w *world) ask(ctx context.Context, q Question) (a Answer, _ error) {
	if pod := w.pods[q.Address]; pod != nil {
		return pod(ctx, q)
	}
	name, port, _ := net.SplitHostPort(q.Address)
	m := w.machine(name)
	if m.off {
		return a, errors.New("no route to host")
	}
	served, trusted := "apiserver.crt", m.loaded[apiServer][pki+"ca.crt"]
	token, hasToken := strings.CutPrefix(q.Header.Get("Authorization"), "Bearer ")
	switch {
	case port == "10250":
		return Answer{Accepted: trusts(m.loaded[kubelet][pki+"ca.crt"], q.Cert)}, nil
	case hasToken:
		a.Accepted = slices.ContainsFunc(parseAnchors(m.loaded[apiServer][pki+"sa.pub"]), func(a anchor) bool { return a.signedToken(token) })
		return a, nil
	case q.Body != "":
		return Answer{Body: fmt.Appendf(nil, `{"status":{"token":%q}}`, m.token())}, nil
	case port == "2379":
		served, trusted = "etcd/server.crt", m.loaded[etcdPod][pki+"etcd/ca.crt"]
	case q.Header.Get("User") != "":
		trusted = m.read(pki + "front-proxy-ca.crt")
	}
	return Answer{Accepted: trusts(trusted, q.Cert), Served: must(certs.ParseCerts(m.read(pki + served)))[0]}, nil
}
