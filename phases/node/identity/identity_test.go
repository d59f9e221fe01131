package identity

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net/netip"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newKey returns the identity of another machine.
func newKey(t *testing.T) *Key {
	t.Helper()
	k, err := Load(t.Context(), hosttest.NewMemory())
	check(t, err)
	return k
}

func nodeWith(name, identity string) *corev1.Node {
	n := (&Task{Node: name}).node()
	if identity != "" {
		n.Annotations = map[string]string{annotation: identity}
	}
	return n
}

// TestKeep: the identity is stored once, stays, and is refused if it is damaged.
func TestKeep(t *testing.T) {
	h := hosttest.NewMemory()
	k, err := Load(t.Context(), h)
	check(t, err)
	task := &Task{Host: h, Key: k}
	run := func(p workflow.Phase[Task]) {
		check(t, workflow.Run(t.Context(), []workflow.Phase[Task]{p}, task, workflow.Options{}))
	}
	run(KeepPhase())
	again, err := Load(t.Context(), h)
	check(t, err)
	if again.ID() != k.ID() || len(k.ID()) != 8 || !again.stored {
		t.Errorf("first %s, then %s", k.ID(), again.ID())
	}
	info, err := h.Stat(t.Context(), keyFile)
	if check(t, err); info.Mode.Perm() != 0o600 {
		t.Errorf("mode %o", info.Mode.Perm())
	}
	check(t, h.WriteFile(t.Context(), keyFile, []byte("damaged"), 0o600))
	var fault *faults.Fault
	if _, err := Load(t.Context(), h); !errors.As(err, &fault) {
		t.Errorf("a damaged file: %v", err)
	}
	run(ForgetPhase())
	if nodefiles.Any(t.Context(), h, nodefiles.IdentityDir) {
		t.Error("the identity is still there")
	}
}

func TestOwns(t *testing.T) {
	k := newKey(t)
	cases := map[string]struct {
		reason       string
		identity     string
		own, refused bool
	}{
		"Kubeadm": {"a Node without an identity is not judged", "", false, false},
		"Own":     {"the machine joins again", fingerprint(k.public()), true, false},
		"Other":   {"the name belongs to another machine", fingerprint(newKey(t).public()), false, true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			own, err := k.Owns(nodeWith("web-1", c.identity))
			if own != c.own || (err != nil) != c.refused {
				t.Errorf("%s: %v, %v", c.reason, own, err)
			}
		})
	}
}

// TestRegister: the Node gets the identity once the kubelet has registered it.
func TestRegister(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, k := kubetest.NewMemory(), newKey(t)
		k.stored = true
		time.AfterFunc(time.Second, func() { _ = cluster.Set(nodeWith("web-1", "")) })
		task := &Task{Node: "web-1", Key: k, API: cluster}
		check(t, workflow.Run(t.Context(), []workflow.Phase[Task]{RegisterPhase()}, task, workflow.Options{}))
		n := nodeWith("web-1", "")
		check(t, cluster.Get(t.Context(), n))
		if own, err := k.Owns(n); !own || err != nil {
			t.Errorf("the Node has %v", n.Annotations)
		}
	})
}

// request returns a signing request of a bootstrap token for the kubelet of a node.
func request(t *testing.T, name, node string, by *Key) *certificatesv1.CertificateSigningRequest {
	t.Helper()
	return requestOf(t, name, certs.Leaf{CommonName: nodeUser + node, Organizations: []string{nodeGroup}}, by)
}

func requestOf(t *testing.T, name string, leaf certs.Leaf, by *Key) *certificatesv1.CertificateSigningRequest {
	t.Helper()
	key, err := certs.NewKey(certs.ECDSAP256)
	check(t, err)
	leaf.Usages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	data, err := certs.CreateRequest(leaf, key)
	check(t, err)
	r := &certificatesv1.CertificateSigningRequest{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: certificatesv1.CertificateSigningRequestSpec{
		Request: data, SignerName: certificatesv1.KubeAPIServerClientKubeletSignerName, Groups: []string{"system:bootstrappers", config.NodeGroup},
		Usages: []certificatesv1.KeyUsage{certificatesv1.UsageDigitalSignature, certificatesv1.UsageClientAuth},
	}}
	if by != nil {
		by.sign(r)
	}
	return r
}

// TestApprover: only the machine of a node gets a certificate for its name.
func TestApprover(t *testing.T) {
	owner, thief := newKey(t), newKey(t)
	copied := request(t, "a", "web-1", thief)
	copied.Annotations = request(t, "a", "web-1", owner).Annotations
	spoiled := request(t, "a", "web-1", owner)
	spoiled.Annotations[proof] = "!"
	noToken := request(t, "a", "new", nil)
	noToken.Spec.Groups = []string{"system:nodes"}
	serving := request(t, "a", "new", nil)
	serving.Spec.Usages = append(serving.Spec.Usages, certificatesv1.UsageServerAuth)
	cases := map[string]struct {
		reason   string
		requests []*certificatesv1.CertificateSigningRequest
		lenient  bool
		want     string // a letter for each request: Approved, Denied or -
	}{
		"New":       {reason: "nodes join with kubeadm, too", requests: []*certificatesv1.CertificateSigningRequest{request(t, "a", "new", nil)}, want: "A"},
		"Again":     {reason: "the machine of the node joins again", requests: []*certificatesv1.CertificateSigningRequest{request(t, "a", "web-1", owner)}, want: "A"},
		"Bare":      {reason: "a token alone does not suffice for an existing name", requests: []*certificatesv1.CertificateSigningRequest{request(t, "a", "web-1", nil)}, want: "D"},
		"Thief":     {reason: "the identity is another one", requests: []*certificatesv1.CertificateSigningRequest{request(t, "a", "web-1", thief)}, want: "D"},
		"Copied":    {reason: "a proof fits only its own request", requests: []*certificatesv1.CertificateSigningRequest{copied}, want: "D"},
		"Spoiled":   {reason: "a proof that cannot be read is none", requests: []*certificatesv1.CertificateSigningRequest{spoiled}, want: "D"},
		"Kubeadm":   {reason: "a node without an identity is protected, too", requests: []*certificatesv1.CertificateSigningRequest{request(t, "a", "old", owner)}, want: "D"},
		"Two":       {reason: "the first of two machines gets a new name", requests: []*certificatesv1.CertificateSigningRequest{request(t, "a", "new", nil), request(t, "b", "new", thief)}, want: "A-"},
		"Twice":     {reason: "a machine may ask twice", requests: []*certificatesv1.CertificateSigningRequest{request(t, "a", "new", owner), request(t, "b", "new", owner)}, want: "AA"},
		"NoToken":   {reason: "others decide about requests of others", requests: []*certificatesv1.CertificateSigningRequest{noToken}, want: "-"},
		"Serving":   {reason: "it is not for the client of a kubelet", requests: []*certificatesv1.CertificateSigningRequest{serving}, want: "-"},
		"Group":     {reason: "it would make an administrator", requests: []*certificatesv1.CertificateSigningRequest{requestOf(t, "a", certs.Leaf{CommonName: nodeUser + "new", Organizations: []string{"system:masters"}}, nil)}, want: "-"},
		"Addresses": {reason: "no kubelet asks for that", requests: []*certificatesv1.CertificateSigningRequest{requestOf(t, "a", certs.Leaf{CommonName: nodeUser + "new", Organizations: []string{nodeGroup}, IPs: []netip.Addr{netip.MustParseAddr("10.0.0.1")}}, nil)}, want: "-"},
		"NoName":    {reason: "the API server would read a path", requests: []*certificatesv1.CertificateSigningRequest{request(t, "a", "a/b", nil)}, want: "D"},
		"Lenient":   {reason: "the cluster does not ask for it", requests: []*certificatesv1.CertificateSigningRequest{request(t, "a", "new", nil)}, lenient: true, want: "-"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			cluster := kubetest.NewMemory()
			check(t, cluster.Set(nodeWith("web-1", fingerprint(owner.public())), nodeWith("old", ""), &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: automatic}}))
			for _, r := range c.requests {
				check(t, cluster.Set(r))
			}
			a := approver(cluster)
			a.Strict = func(context.Context) (bool, error) { return !c.lenient, nil }
			check(t, a.look(t.Context()))
			if got := answers(t, cluster); got != c.want {
				t.Errorf("%s: %s, want %s", c.reason, got, c.want)
			}
			err := cluster.Get(t.Context(), &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: automatic}})
			if (err == nil) != c.lenient {
				t.Errorf("the automatic approval: %v", err)
			}
		})
	}
}

// One request that the API server refuses does not block the others, not even one for the same
// name.
func TestApproverContinues(t *testing.T) {
	cluster := kubetest.NewMemory()
	check(t, cluster.Set(request(t, "a", "new", nil), request(t, "b", "new", nil), request(t, "c", "other", nil)))
	cluster.Intercept(func(verb kube.Verb, obj runtime.Object) error {
		if r, ok := obj.(*certificatesv1.CertificateSigningRequest); ok && verb == kube.Update && r.Name == "a" {
			return errors.New("a webhook refuses it")
		}
		return nil
	})
	if err := approver(cluster).look(t.Context()); err == nil || !strings.Contains(err.Error(), "request a: a webhook refuses it") {
		t.Errorf("the error is %v", err)
	}
	if got := answers(t, cluster); got != "-AA" {
		t.Errorf("got %s, want -AA", got)
	}
}

func approver(cluster *kubetest.Memory) *Approver {
	return &Approver{
		API: cluster, Node: "cp-1", Now: time.Now, Report: func(workflow.Kind, string) {},
		Strict: func(context.Context) (bool, error) { return true, nil },
	}
}

func answers(t *testing.T, cluster *kubetest.Memory) (text string) {
	t.Helper()
	list := &certificatesv1.CertificateSigningRequestList{}
	check(t, cluster.List(t.Context(), list, "", ""))
	for _, r := range list.Items {
		switch {
		case len(r.Status.Conditions) == 0:
			text += "-"
		default:
			text += string(r.Status.Conditions[0].Type)[:1]
		}
	}
	return text
}

// TestRun: one of two approvers works, the other one takes over. A name whose machine never
// registered is free again after a while.
func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kubetest.NewMemory()
		var stops []context.CancelFunc
		ends := make(chan error, 2)
		for _, name := range []string{"cp-1", "cp-2"} {
			ctx, stop := context.WithCancel(t.Context())
			a := approver(cluster)
			a.Node = name
			go func() { ends <- a.Run(ctx) }()
			stops = append(stops, stop)
			time.Sleep(time.Second)
		}
		check(t, cluster.Create(t.Context(), request(t, "a", "new", nil)))
		check(t, cluster.Create(t.Context(), request(t, "b", "new", newKey(t))))
		time.Sleep(time.Second)
		if got := answers(t, cluster); got != "A-" {
			t.Errorf("at first: %s", got)
		}
		stops[0]()
		check(t, <-ends)
		time.Sleep(registers + interval)
		if got := answers(t, cluster); got != "AA" {
			t.Errorf("after the first approver has ended: %s", got)
		}
		stops[1]()
		check(t, <-ends)
	})
}

// TestCertificate: a machine gets a certificate for the kubelet, or is refused at once.
func TestCertificate(t *testing.T) {
	for name, identity := range map[string]string{"New": "", "Taken": "of another machine"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, h := kubetest.NewMemory(), hosttest.NewMemory()
				links := map[string]string{}
				h.Handle("ln", func(argv []string) ([]byte, error) { // the machine in memory has no links, so it gets a copy
					data, err := h.ReadFile(t.Context(), argv[2])
					links[argv[3]] = argv[2]
					return nil, errors.Join(err, h.WriteFile(t.Context(), argv[3], data, 0o600))
				})
				h.Handle("mv", func(argv []string) ([]byte, error) {
					links[argv[3]] = links[argv[2]]
					return nil, h.Rename(t.Context(), argv[2], argv[3])
				})
				if identity != "" {
					check(t, cluster.Set(nodeWith("web-1", identity)))
				}
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				signed := make(chan struct{})
				time.AfterFunc(time.Second, func() { defer close(signed); signAll(t, cluster) })
				began := time.Now()
				task := &Task{Host: h, Key: newKey(t), Node: "web-1", Strict: true, Token: cluster, Limit: time.Minute, Now: time.Now, Bootstrap: bootstrap(), Server: "https://10.0.0.1:6443"}
				err := workflow.Run(ctx, []workflow.Phase[Task]{CertificatePhase()}, task, workflow.Options{})
				<-signed // it may go on while the phase ends
				if took := time.Since(began); took > 3*time.Second {
					t.Errorf("it took %s", took)
				}
				conf, _ := h.ReadFile(t.Context(), nodefiles.Conf("kubelet.conf"))
				if identity != "" {
					var fault *faults.Fault
					if !errors.As(err, &fault) || !strings.Contains(strings.Join(fault.Fixes.Texts(), "\n"), "hactl node remove web-1") || conf != nil {
						t.Fatalf("%v; kubelet.conf:\n%s", err, conf)
					}
					if a := fault.Fixes.Commands()[0]; a.Place != faults.OtherControlPlane || a.Lost != "" {
						t.Errorf("the machine that wants to join is given up: %+v", a)
					}
					return
				}
				check(t, err)
				k, err := nodefiles.ParseKubeconfig(conf)
				check(t, err)
				if diff := cmp.Diff([]string{"https://10.0.0.1:6443", kubeletPair, kubeletPair}, []string{k.Cluster.Server, k.User.ClientCertificate, k.User.ClientKey}); diff != "" {
					t.Errorf("-want +got\n%s", diff)
				}
				if target := links[kubeletPair]; !strings.HasPrefix(target, path.Dir(kubeletPair)+"/kubelet-client-") || target == kubeletPair {
					t.Errorf("the kubelet could never replace its certificate: %s leads to %q", kubeletPair, target)
				}
				pair, err := h.ReadFile(t.Context(), kubeletPair)
				if check(t, err); !strings.HasPrefix(string(pair), "-----BEGIN CERTIFICATE-----\n") || !certs.HoldsKey(pair) {
					t.Error("the file lacks the certificate or the key")
				}
				for left, want := range map[time.Duration]bool{time.Hour: true, -time.Hour: false} {
					check(t, h.WriteFile(t.Context(), kubeletPair, validFor(t, 2*time.Hour, left), 0o600))
					if got := task.hasCertificate(t.Context()); got != want {
						t.Errorf("a certificate that ends in %s counts: %v", left, got)
					}
				}
			})
		})
	}
}

// validFor returns a certificate and its key, of which a part of its life is left.
func validFor(t *testing.T, life, left time.Duration) []byte {
	t.Helper()
	key, err := certs.NewKey(certs.ECDSAP256)
	check(t, err)
	began := time.Now().Add(left - life)
	ca, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: "kubernetes", Validity: 24 * time.Hour}, key, began)
	check(t, err)
	pair, err := ca.Issue(certs.Leaf{CommonName: "x", Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, Validity: life}, key, began)
	check(t, err)
	data, err := certs.EncodeKey(key)
	check(t, err)
	return append(certs.EncodeCert(pair.Cert), data...)
}

func bootstrap() *api.Config {
	return &api.Config{
		Clusters: map[string]*api.Cluster{"c": {Server: "https://lb:6443"}}, AuthInfos: map[string]*api.AuthInfo{"u": {Token: "t"}},
		Contexts: map[string]*api.Context{"x": {Cluster: "c", AuthInfo: "u"}}, CurrentContext: "x",
	}
}

// signAll is an approver and the signer of kube-controller-manager.
func signAll(t *testing.T, cluster *kubetest.Memory) {
	list := &certificatesv1.CertificateSigningRequestList{}
	check(t, cluster.List(t.Context(), list, "", ""))
	for i := range list.Items {
		list.Items[i].Spec.Groups = []string{config.NodeGroup} // as the API server does
		check(t, cluster.Set(&list.Items[i]))
	}
	check(t, approver(cluster).look(t.Context()))
	check(t, cluster.List(t.Context(), list, "", ""))
	for _, r := range list.Items {
		if slices.ContainsFunc(r.Status.Conditions, func(c certificatesv1.CertificateSigningRequestCondition) bool {
			return c.Type == certificatesv1.CertificateApproved
		}) {
			r.Status.Certificate = issue(t, r.Spec.Request)
			check(t, cluster.Set(&r))
		}
	}
}

// issue signs a request.
func issue(t *testing.T, request []byte) []byte {
	t.Helper()
	r, err := certs.ParseRequest(request)
	check(t, err)
	key, err := certs.NewKey(certs.ECDSAP256)
	check(t, err)
	ca := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "kubernetes"}}
	leaf := &x509.Certificate{SerialNumber: big.NewInt(2), Subject: r.Subject, NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, leaf, ca, r.PublicKey, key)
	check(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}
