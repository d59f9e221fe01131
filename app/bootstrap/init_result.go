package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/bootstrap/joincommand"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/health/check"
)

// InitResult is the result of init. In JSON it is an object with these
// fields; a secret is hidden only on request, because the result shows how to
// join.
type InitResult struct {
	Node              string            `json:"node"`
	KubernetesVersion string            `json:"kubernetesVersion"`
	Endpoint          string            `json:"endpoint"`
	Kubeconfig        string            `json:"kubeconfig"`
	PodNetwork        string            `json:"podNetwork,omitempty"`
	Certificates      []pki.Certificate `json:"certificates,omitempty"`
	Join              *JoinResult       `json:"join,omitempty"`
	CertificateKey    string            `json:"certificateKey,omitempty"`
	// CertificatesExpire is when the uploaded certificates are deleted.
	CertificatesExpire *time.Time     `json:"uploadedCertificatesExpire,omitempty"`
	DryRun             *report.DryRun `json:"dryRun,omitempty"`
	// Check is the proof that pods work on this node.
	Check *check.Result `json:"check,omitempty"`

	only     bool // a phase ran alone
	external bool // the CA's key is not on this node
	// certDir and serverNames are set after a phase for certificates alone.
	certDir, serverNames string
}

// JoinResult is how other nodes join.
type JoinResult struct {
	Token        string `json:"token,omitempty"`
	CAHash       string `json:"caCertHash"`
	ControlPlane string `json:"controlPlaneCommand,omitempty"`
	Worker       string `json:"workerCommand,omitempty"`
	// TokenExpires is zero for a token without an end.
	TokenExpires time.Time `json:"tokenExpires,omitzero"`

	shared bool // the commands have a shared secret
	hasKey bool // the command for control planes shows the certificate key
}

// hiddenToken takes the place of a token that must not be shown.
const hiddenToken = "<token>"

func Result(ctx context.Context, m *app.Machine, in InitInput, s *Initial) (*InitResult, error) {
	c := in.Config
	r := &InitResult{
		Node: c.Node.Name, KubernetesVersion: c.Cluster.Version,
		Endpoint:   c.Endpoint().String(),
		Kubeconfig: nodefiles.Conf("admin.conf"),
		only:       len(in.Only) > 0,
	}
	if _, err := m.Host.Stat(ctx, path.Join(c.Cluster.CertificatesDir, "ca.key")); errors.Is(err, fs.ErrNotExist) {
		r.external = true
	}
	r.DryRun = m.Report()
	if s.PodNetwork.Wanted {
		r.PodNetwork = in.PodNetwork
	}
	if s.join.Result.Token != "" {
		s.join.Result.Prepare = in.Prepare != nil
		s.join.Result.OpenFirewall = in.Prepare != nil && in.Prepare.OpenFirewall
		r.Join = joinResult(s.join.Result, in.HideToken, in.HideKey)
		for _, t := range s.token.Tokens {
			if t.Value == s.join.Result.Token {
				r.Join.TokenExpires = t.Expires
			}
		}
	}
	if s.Publish.Key != "" && in.UploadCerts {
		if !in.HideKey {
			r.CertificateKey = s.Publish.Key.Reveal()
		}
		if !s.Publish.Expires.IsZero() {
			r.CertificatesExpire = &s.Publish.Expires
		}
	}
	if r.only {
		if !slices.ContainsFunc(in.Only, func(phase string) bool { return strings.HasPrefix(phase, "certs") }) || m.Program == "kubeadm" {
			return r, nil
		}
		r.certDir = c.Cluster.CertificatesDir
		if data, err := m.Host.ReadFile(ctx, path.Join(r.certDir, "apiserver.crt")); err == nil {
			r.serverNames = namesIn(data)
		}
		return r, nil
	}
	var err error
	if r.Certificates, err = pki.Expiry(ctx, &s.PKI); err != nil {
		return nil, fmt.Errorf("list the certificates: %w", err)
	}
	return r, nil
}

// namesIn lists the names and addresses of a certificate, "" if it cannot be read.
func namesIn(pem []byte) string {
	list, err := certs.ParseCerts(pem)
	if err != nil || len(list) == 0 {
		return ""
	}
	names := slices.Clone(list[0].DNSNames)
	for _, address := range list[0].IPAddresses {
		names = append(names, address.String())
	}
	return strings.Join(names, ", ")
}

func joinResult(c joincommand.Commands, hideToken, hideKey bool) *JoinResult {
	shown := c
	if hideToken {
		shown.Token = hiddenToken
	}
	if hideKey && c.CertificateKey != "" {
		shown.CertificateKey = "<certificate key>"
	}
	r := &JoinResult{shared: c.SharedSecretFile != "", CAHash: c.CAHash, ControlPlane: shown.ControlPlane().Reveal(), Worker: shown.Worker().Reveal()}
	r.hasKey = c.CertificateKey != "" && strings.Contains(r.ControlPlane, c.CertificateKey.Reveal())
	if !hideToken {
		r.Token = c.Token.Reveal()
	}
	return r
}

// HasCredential reports whether the result has a token or the certificate key.
func (r *InitResult) HasCredential() bool {
	inCommands := r.Join != nil && (r.Join.Token != "" || r.Join.hasKey)
	return inCommands || r.CertificateKey != ""
}

// Text writes the result for people.
func (r *InitResult) Text(w io.Writer) error {
	p := report.To(w)
	if r.DryRun != nil {
		r.DryRun.Print(p)
		return p.Err
	}
	if !r.only {
		p.Line("")
		p.Line("The control plane of %s is up: %s, Kubernetes %s.", r.Endpoint, r.Node, r.KubernetesVersion)
		if r.Check != nil {
			r.Check.Summary(p)
		}
		p.Line("")
		p.Line("Use the cluster:")
		p.Line("  export KUBECONFIG=%s", r.Kubeconfig)
		p.Line("  kubectl get nodes")
		p.Line("")
		if r.PodNetwork == "" {
			p.Line("Pods need a pod network before they can run: apply the one of your choice.")
			p.Line("Then see that the cluster works: hactl check")
		} else {
			p.Line("The pod network is %s. Your pods run on workers; to run them on this node too:", r.PodNetwork)
			p.Line("  kubectl taint node %s node-role.kubernetes.io/control-plane-", r.Node)
		}
	}
	if r.certDir != "" {
		p.Line("The certificates and keys are in %s.", r.certDir)
	}
	if r.serverNames != "" {
		p.Line("The API server's certificate is for: %s", r.serverNames)
	}
	if r.only && r.CertificateKey != "" && r.Join == nil {
		p.Line("certificate key: %s", r.CertificateKey)
	}
	r.Joins(p)
	return p.Err
}

func (r *InitResult) Joins(p *report.Printer) {
	if r.Join == nil {
		return
	}
	if r.Join.ControlPlane != "" {
		p.Line("")
		p.Line("Join a further control plane:")
		p.Line("  %s", r.Join.ControlPlane)
		if r.Join.shared {
			// The end is the same for workers, see below.
		} else if r.CertificatesExpire != nil {
			p.Line("  The uploaded certificates are deleted at %s. After that, upload them again:", r.CertificatesExpire.Local().Format(time.DateTime+" MST"))
			p.Line("  hactl init phase upload-certs --upload-certs")
		} else if r.external {
			p.Line("  First bring it its certificates from the external CA; this makes keys and signing requests there:")
			p.Line("  hactl certs generate-csr --config FILE")
		} else {
			p.Line("  First upload the certificates, and add the key that this prints as --certificate-key:")
			p.Line("  hactl init phase upload-certs --upload-certs")
		}
	}
	p.Line("")
	p.Line("Join a worker:")
	p.Line("  %s", r.Join.Worker)
	if !r.Join.shared && !r.Join.TokenExpires.IsZero() {
		p.Line("")
		p.Line("%s", app.ExpiryNote("The token", r.Join.TokenExpires, "hactl token create --print-join-command"))
	}
	if r.Join.shared && r.CertificatesExpire != nil {
		p.Line("")
		p.Line("Nodes can join with the shared secret until %s. To extend this:", r.CertificatesExpire.Local().Format(time.DateTime+" MST"))
		p.Line("  hactl token rotate --shared --shared-secret-file FILE")
	}
}
