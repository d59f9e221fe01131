// Package renewca renews the certificates of the cluster's CAs: the same key and
// subject, valid for longer. What a CA has signed stays valid, and so does the hash
// in join commands. This helps against expiry, not against a stolen key.
//
// Each node needs the new certificate before the old one expires. The first node
// publishes it, and the same command on another node takes it from there.
package renewca

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// Items are the names of the CAs, as users type them, and where their files are
// below the certificates directory, without .crt and .key.
var Items = []Item{
	{"ca", "ca", "the cluster's CA", "apiserver", []string{"kube-controller-manager", "kube-scheduler"}},
	{"front-proxy-ca", "front-proxy-ca", "the CA of the front proxy", "front-proxy-client", nil},
	{"etcd-ca", "etcd/ca", "etcd's CA", "etcd/server", []string{"etcd", "kube-apiserver"}},
}

// Item is one CA.
type Item struct {
	Name, Base, Title string
	// Leaf is where a certificate is that it has signed, in the same way.
	Leaf string
	// Readers are the components that read it only when they start.
	Readers []string
}

// recent is how long a new certificate counts as this renewal, so that the same
// command continues after an interruption instead of renewing again.
const recent = 24 * time.Hour

// Task is the input of the phases.
type Task struct {
	Item
	Host host.Host
	// API is nil if it does not answer.
	API kube.API
	// CertDir is the certificates directory, Dir that of the kubeconfigs.
	CertDir, Dir string
	// Validity is that of a new certificate; zero means certs.DefaultCAValidity.
	Validity time.Duration
	// Limit is how long the API may take for a call.
	Limit time.Duration
	Now   func() time.Time
	// Check returns why components must not restart now.
	Check func(ctx context.Context, components ...string) error
	// Outdated returns the components that must restart to read changed files, and
	// Restart restarts components. Recreate only ends one, and lets the kubelet start it
	// again. All four are nil on a worker.
	Outdated func(ctx context.Context, exited bool) ([]string, error)
	Restart  func(ctx context.Context, components ...string) error
	Recreate func(ctx context.Context, component string, grace time.Duration) error

	// Before is the node's certificate as the run found it, and After the one that
	// replaces it, or the same.
	Before, After *x509.Certificate
	// Taken says that another node made it.
	Taken bool
	// Restarted are the components that were restarted.
	Restarted []string
}

func (t *Task) file() string { return path.Join(t.CertDir, t.Base+".crt") }

// Phases are those of certs renew ca, front-proxy-ca and etcd-ca, in order.
func Phases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{
			Name: "preflight", Title: "check the CA, and whether another node has renewed it",
			Reads: []string{"/etc/kubernetes/pki/{ca,front-proxy-ca,etcd/ca}.{crt,key}", "ConfigMap kube-system/" + published},
			Apply: func(ctx context.Context, t *Task) error {
				if t.Check != nil && len(t.Readers) > 0 && !t.expired(ctx) {
					if err := t.Check(ctx, t.Readers...); err != nil {
						return err
					}
				}
				return t.choose(ctx)
			},
		},
		{
			Name: "certificate", Title: "write the new certificate of the CA",
			Writes: []string{"/etc/kubernetes/pki/{ca,front-proxy-ca,etcd/ca}.crt"},
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
				_, changed, err := t.bundle(ctx)
				return workflow.DoneIf(!changed, err)
			},
			Apply: func(ctx context.Context, t *Task) error {
				data, _, err := t.bundle(ctx)
				if err != nil {
					return err
				}
				return t.Host.WriteFile(ctx, t.file(), data, 0o644)
			},
		},
		{
			Name: "kubeconfig", Title: "put it into the kubeconfig files of this node",
			Writes: []string{"/etc/kubernetes/*.conf"}, Skip: onlyCluster,
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
				list, err := t.kubeconfigs(ctx)
				return workflow.DoneIf(len(list) == 0, err)
			},
			Apply: writeKubeconfigs,
		},
		{
			Name: "publish", Title: "publish it for the other nodes",
			Writes: []string{"ConfigMap kube-system/" + published, "ConfigMap kube-public/cluster-info"},
			Skip: func(t *Task) string {
				switch {
				case t.Restart == nil:
					return "this node is not a control plane"
				case t.API == nil:
					return "no API server answers: run the same command on each control plane, and once more when one answers"
				}
				return ""
			},
			Observe: observePublished, Apply: publish,
		},
		{
			Name: "restart", Title: "restart what reads the CA only when it starts",
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
				if t.Restart == nil {
					return workflow.Done, nil
				}
				list, err := t.Outdated(ctx, t.Restarted == nil)
				return workflow.DoneIf(len(list) == 0, err)
			},
			Apply: func(ctx context.Context, t *Task) error {
				list, err := t.Outdated(ctx, true)
				if err != nil {
					return err
				}
				t.Restarted = list
				if !t.expired(ctx) {
					return t.Restart(ctx, list...)
				}
				workflow.Warn(ctx, "the certificates of this node have expired, too; renew them after the CAs: hactl certs renew all")
				for _, c := range list {
					if err := t.Recreate(ctx, c, time.Second); err != nil {
						return fmt.Errorf("end %s: %w", c, err)
					}
				}
				return nil
			},
		},
		{
			Name: "kubelet", Title: "restart the kubelet, which reads the CA in its kubeconfig when it starts",
			Skip: onlyCluster, Observe: observeKubelet, Apply: restartKubelet,
		},
	}
}

// expired reports whether no API server answers, and what the CA has signed has expired on this
// node. Then there is nothing that a restart could interrupt, and the components cannot work yet.
// The kubelet may have given up: it starts again when its own certificate is renewed, which needs
// the CA.
func (t *Task) expired(ctx context.Context) bool {
	if t.API != nil {
		return false
	}
	pair, _ := keypair.Load(keypair.From(ctx, t.Host), keypair.Files{Cert: path.Join(t.CertDir, t.Leaf+".crt")})
	return pair.Cert != nil && t.Now().After(pair.Cert.NotAfter)
}

func onlyCluster(t *Task) string {
	if t.Base != "ca" {
		return "only the cluster's CA is in these files"
	}
	return ""
}

// choose sets Before and After.
func (t *Task) choose(ctx context.Context) error {
	pair, problems := keypair.Load(keypair.From(ctx, t.Host), keypair.Files{Cert: t.file(), Key: path.Join(t.CertDir, t.Base+".key")})
	switch {
	case len(problems) > 0:
		return faults.CodeFailed.Fault(t.Title+" cannot be read", problems, "put the right files there, for instance from a backup or another control plane")
	case pair.Cert == nil:
		return faults.CodeUsage.Fault(t.file()+" does not exist", nil, "run this on a node of the cluster; etcd's CA is only on control planes, and with an external etcd on its hosts")
	case pair.Key != nil && !certs.SamePublicKey(pair.Cert.PublicKey, pair.Key.Public()):
		return faults.CodeFailed.Fault(t.file()+" and its key do not belong together", certs.ErrKeyMismatch, "put the right key there, for instance from another control plane")
	}
	now := t.Now()
	if now.Before(pair.Cert.NotBefore) {
		return faults.CodeUnsafe.Fault(fmt.Sprintf("%s is not valid before %s, and this node's clock says %s", t.file(), stamp(pair.Cert.NotBefore), stamp(now)), nil,
			"set the clock: timedatectl")
	}
	t.Before, t.After, t.Taken = pair.Cert, pair.Cert, false
	known, err := t.readPublished(ctx)
	if err != nil {
		return err
	}
	if known != nil && t.succeeds(known) {
		t.After, t.Taken = known, true
		return nil
	}
	if now.Sub(pair.Cert.NotBefore) < recent {
		workflow.Warn(ctx, t.Title+" was created or renewed less than a day ago, so its certificate stays")
		return nil
	}
	ca, err := (&certs.Authority{Cert: pair.Cert, Key: pair.Key}).Renew(t.Validity, now)
	switch {
	case errors.Is(err, certs.ErrExternalCA) && t.Restart == nil && t.API == nil && now.After(pair.Cert.NotAfter):
		return faults.CodeUnsafe.Fault(t.Title+" has expired on this node, so it cannot read the new certificate from the cluster", nil,
			"let the node join again: run here what this prints on a control plane: hactl token create --print-join-command")
	case errors.Is(err, certs.ErrExternalCA):
		return faults.CodeUnsafe.Fault(t.Title+" cannot be renewed here: its key is not on this node", nil,
			"on a control plane that has the key, run the same command first; then run it here",
			"if the key is elsewhere, let it sign a new certificate for the same key and subject, and put that into "+t.file()+" on each node")
	case err != nil:
		return faults.CodeFailed.Fault(t.Title+" cannot be renewed", err, "renew it where it was signed, and put the new certificate into "+t.file()+" on each node")
	case !ca.Cert.NotAfter.After(pair.Cert.NotAfter):
		return faults.CodeUsage.Fault(fmt.Sprintf("%s is valid until %s, which is longer than a new certificate", t.Title, stamp(pair.Cert.NotAfter)), nil,
			"raise caCertificateValidityPeriod in ConfigMap kube-system/kubeadm-config")
	}
	t.After = ca.Cert
	return nil
}

// succeeds reports whether a certificate from outside is a later one of this node's
// CA. Nobody can make one without the CA's key.
func (t *Task) succeeds(c *x509.Certificate) bool {
	return t.replaces(t.Before, c) && c.NotAfter.After(t.Before.NotAfter) && !t.Now().Before(c.NotBefore)
}

// replaces reports whether the certificate c can take the place of old: it has the
// same key and subject, and the key has signed it.
func (t *Task) replaces(old, c *x509.Certificate) bool {
	return certs.SameAuthorityAs(old)(c) && c.IsCA && c.CheckSignatureFrom(old) == nil
}

// renew replaces the certificates of this CA in a PEM bundle, and keeps those of
// other CAs. It reports whether that changes the bundle.
func (t *Task) renew(pem []byte) ([]byte, bool, error) {
	list, err := certs.ParseCerts(pem)
	if err != nil {
		return nil, false, err
	}
	old := slices.Clone(list)
	for i, c := range list {
		if t.replaces(c, t.After) {
			list[i] = t.After
		}
	}
	list = slices.CompactFunc(list, (*x509.Certificate).Equal)
	return certs.EncodeCert(list...), !slices.EqualFunc(old, list, (*x509.Certificate).Equal), nil
}

// bundle returns the CA's file with the new certificate.
func (t *Task) bundle(ctx context.Context) ([]byte, bool, error) {
	data, err := t.Host.ReadFile(ctx, t.file())
	if err != nil {
		return nil, false, err
	}
	return t.renew(data)
}

func stamp(at time.Time) string { return at.UTC().Format(time.RFC3339) }
