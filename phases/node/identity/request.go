package identity

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"path"
	"slices"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// proof is the annotation of a signing request with the public key of a machine and its
	// signature. Everybody who may join may read it, and it fits no other request.
	proof = "hactl.io/node-proof"
	// signed begins what is signed, so that no other use of the key gives the same.
	signed = "hactl node identity: certificate signing request\n"

	nodeUser, nodeGroup = "system:node:", "system:nodes"
)

// kubeletPair is where the kubelet looks for its certificate and key, and links the next ones.
var kubeletPair = path.Join(config.KubeletDir, "pki/kubelet-client-current.pem")

// sign adds the proof of this machine to a request.
func (k *Key) sign(r *certificatesv1.CertificateSigningRequest) {
	data := append(slices.Clone(k.public()), ed25519.Sign(k.private, append([]byte(signed), r.Spec.Request...))...)
	metav1.SetMetaDataAnnotation(&r.ObjectMeta, proof, base64.StdEncoding.EncodeToString(data))
}

// signer returns the fingerprint of the machine that has signed a request, "" if none has.
func signer(r *certificatesv1.CertificateSigningRequest) string {
	data, err := base64.StdEncoding.DecodeString(r.Annotations[proof])
	if err != nil || len(data) != ed25519.PublicKeySize+ed25519.SignatureSize {
		return ""
	}
	public := ed25519.PublicKey(data[:ed25519.PublicKeySize])
	if !ed25519.Verify(public, append([]byte(signed), r.Spec.Request...), data[ed25519.PublicKeySize:]) {
		return ""
	}
	return fingerprint(public)
}

// CertificatePhase requests the certificate of the kubelet in its place, because a kubelet
// cannot prove which machine it runs on.
func CertificatePhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "node-certificate", Title: "request a certificate for the kubelet", Worker: true, Hidden: true,
		Writes: []string{kubeletPair, nodefiles.Conf("kubelet.conf")},
		Skip: func(t *Task) string {
			switch {
			case !t.Strict:
				return "the kubelet requests it"
			case t.DryRun:
				return "in a dry run no certificate is requested"
			}
			return ""
		},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			return workflow.DoneIf(t.Bootstrap == nil || t.hasCertificate(ctx), nil)
		},
		Apply: requestCertificate,
	}
}

// hasCertificate reports whether the kubelet has a certificate that is still valid.
func (t *Task) hasCertificate(ctx context.Context) bool {
	conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, nodefiles.Conf("kubelet.conf"))
	if err != nil || conf.Usable() != nil {
		return false
	}
	pair, problems := keypair.OfUser(ctx, t.Host, config.KubernetesDir, conf.User)
	return len(problems) == 0 && pair.Cert != nil && pair.Key != nil && t.Now().Before(pair.Cert.NotAfter)
}

func requestCertificate(ctx context.Context, t *Task) error {
	key, err := certs.NewKey(certs.ECDSAP256)
	if err != nil {
		return err
	}
	request, err := certs.CreateRequest(certs.Leaf{
		CommonName: nodeUser + t.Node, Organizations: []string{nodeGroup}, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, key)
	if err != nil {
		return err
	}
	r := &certificatesv1.CertificateSigningRequest{
		TypeMeta:   metav1.TypeMeta{APIVersion: certificatesv1.SchemeGroupVersion.String(), Kind: "CertificateSigningRequest"},
		ObjectMeta: metav1.ObjectMeta{Name: "node-csr-" + fingerprint(request)[:40]},
		Spec: certificatesv1.CertificateSigningRequestSpec{
			Request: request, SignerName: certificatesv1.KubeAPIServerClientKubeletSignerName,
			Usages: []certificatesv1.KeyUsage{certificatesv1.UsageDigitalSignature, certificatesv1.UsageClientAuth},
		},
	}
	t.Key.sign(r)
	if err := t.Token.Create(ctx, r); err != nil {
		return fmt.Errorf("request a certificate for the kubelet: %w", err)
	}
	if err := t.await(ctx, r); err != nil {
		return err
	}
	encoded, err := certs.EncodeKey(key)
	if err != nil {
		return err
	}
	return t.write(ctx, append(r.Status.Certificate, encoded...))
}

// await returns when the request has its certificate.
func (t *Task) await(ctx context.Context, r *certificatesv1.CertificateSigningRequest) error {
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	c := wait.Condition{
		What: "the control planes approve the certificate of node " + t.Node, LimitName: "timeouts.tlsBootstrap",
		Check: func(ctx context.Context) (bool, string, error) {
			if err := t.Token.Get(ctx, r); err != nil {
				return false, err.Error(), nil
			}
			if c := condition(r, certificatesv1.CertificateDenied, certificatesv1.CertificateFailed); c != nil {
				n := t.node()
				_ = t.Token.Get(ctx, n) // only for the time since when it exists
				return false, "", taken(t.Node, n.CreationTimestamp.Time, errors.New("the control planes say: "+textfile.Foreign(c.Message)))
			}
			return len(r.Status.Certificate) > 0, "request " + r.Name + " is not approved and signed yet", nil
		},
	}
	c.Wake, _ = t.Token.Watch(watching, r) // without it, the wait polls
	err := wait.For(ctx, t.Limit, c)
	var late *wait.TimeoutError
	if errors.As(err, &late) {
		return faults.CodeTimeout.Fault("the control planes did not approve the certificate of node "+t.Node, err,
			"see on the control planes whether one of them approves certificates: systemctl status "+Unit,
			"or approve this one yourself, on a control plane: kubectl certificate approve "+r.Name)
	}
	return err
}

// condition returns the first condition of one of the types, nil if there is none.
func condition(r *certificatesv1.CertificateSigningRequest, types ...certificatesv1.RequestConditionType) *certificatesv1.CertificateSigningRequestCondition {
	i := slices.IndexFunc(r.Status.Conditions, func(c certificatesv1.CertificateSigningRequestCondition) bool {
		return slices.Contains(types, c.Type) && c.Status != corev1.ConditionFalse
	})
	if i < 0 {
		return nil
	}
	return &r.Status.Conditions[i]
}

// write gives the kubelet its certificate and key, as if it had requested them.
func (t *Task) write(ctx context.Context, pair []byte) error {
	cluster := nodefiles.Current(t.Bootstrap.DeepCopy()).Cluster
	if cluster == nil {
		return errors.New("what discovery found has no current context with a cluster")
	}
	if t.Server != "" {
		cluster.Server = t.Server
	}
	const name = "default"
	conf, err := clientcmd.Write(api.Config{
		Clusters:  map[string]*api.Cluster{name: cluster},
		AuthInfos: map[string]*api.AuthInfo{name: {ClientCertificate: kubeletPair, ClientKey: kubeletPair}},
		Contexts:  map[string]*api.Context{name: {Cluster: name, AuthInfo: name}}, CurrentContext: name,
	})
	if err != nil {
		return fmt.Errorf("encode kubelet.conf: %w", err)
	}
	// The kubelet gives up every new certificate unless kubeletPair is a symbolic link
	// (client-go v0.37, util/certificate/certificate_store.go).
	file := path.Join(path.Dir(kubeletPair), "kubelet-client-"+t.Now().Format("2006-01-02-15-04-05")+".pem")
	if err := t.Host.WriteFile(ctx, file, pair, 0o600); err != nil {
		return err
	}
	// The ln of uutils removes an existing link before it makes the new one.
	next := kubeletPair + ".new"
	for _, argv := range [][]string{{"ln", "-sfn", file, next}, {"mv", "-fT", next, kubeletPair}} {
		if _, err := t.Host.Exec(ctx, argv...); err != nil {
			return fmt.Errorf("link %s to the kubelet's certificate: %w", kubeletPair, err)
		}
	}
	return t.Host.WriteFile(ctx, nodefiles.Conf("kubelet.conf"), conf, 0o600)
}
