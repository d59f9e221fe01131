package kubelet

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	kubeletconfig "k8s.io/kubelet/config/v1beta1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// Join is what the kubelet of a node that joins needs beyond its
// configuration.
type Join struct {
	// Bootstrap lets the kubelet in until it has a certificate of its own,
	// with CA and credentials inside, as discovery found it. Nil says that
	// kubelet.conf was made on this node, with the cluster's CA.
	Bootstrap *api.Config
	// Server, if not empty, takes the place of the one in Bootstrap: a
	// control-plane node's own API server ("https://10.0.0.2:6443").
	Server string
	// CA is the cluster's bundle of authorities in PEM, and CACertPath the
	// file that the kubelet checks its clients with
	// ("/etc/kubernetes/pki/ca.crt"). A file that is there is kept if it
	// belongs to the cluster and has not expired.
	CA         []byte
	CACertPath string
	// Worker says that the kubelet registers its node with the taints of
	// the configuration; a control-plane node's come in a later phase.
	Worker bool

	// What follows is for kubelet-wait-bootstrap only.

	// API is the cluster as the bootstrap user, to see what became of the
	// kubelet's signing request; nil leaves that out.
	API kube.API
	// Limit is how long the kubelet may take to get its certificate
	// (timeouts.tlsBootstrap); zero means no limit.
	Limit time.Duration
	// Now is the clock; nil means time.Now.
	Now func() time.Time
	// Imagined says that no kubelet is really started: a dry run.
	Imagined bool
}

// JoinStartPhase is phase kubelet-start of a node that joins: the way into the
// cluster, the kubelet's files, then the kubelet. Task.Join must be set.
//
// As long as the kubelet has not got in, bootstrap-kubelet.conf is kept as
// Bootstrap says, so that a second run with a new token works. What belongs to
// another cluster is refused.
func JoinStartPhase() workflow.Phase[Task] {
	p := StartPhase()
	p.Worker = true
	p.Reads = []string{"ConfigMap kube-system/kubelet-config"}
	p.Writes = append([]string{
		path.Join(config.KubernetesDir, bootstrapFile),
		path.Join(config.DefaultCertsDir, "ca.crt"),
	}, p.Writes...)
	return p
}

const bootstrapFile = "bootstrap-kubelet.conf"

func (t *Task) bootstrapConf() string { return path.Join(t.ConfDir, bootstrapFile) }

// bootstrapFiles returns the files that let the kubelet into the cluster.
func (t *Task) bootstrapFiles(ctx context.Context) ([]file, error) {
	j := t.Join
	trusted, err := certs.ParseCerts(j.CA)
	if err != nil {
		return nil, fmt.Errorf("the cluster's CA: %w", err)
	}
	var list []file
	there, err := t.sameCA(ctx, trusted)
	if err != nil {
		return nil, err
	}
	if !there {
		list = append(list, file{j.CACertPath, j.CA, 0o644})
	}
	in, err := t.access(ctx)
	if err != nil || j.Bootstrap == nil {
		return list, err
	}
	if in.reason == "" || len(in.ca) > 0 {
		if err := t.checkCA(t.conf(), in.ca, trusted); err != nil {
			return nil, err
		}
	}
	if in.reason == "" {
		return list, nil
	}
	if err := t.checkBootstrap(ctx, trusted); err != nil {
		return nil, err
	}
	data, err := t.bootstrap()
	if err != nil {
		return nil, err
	}
	return append(list, file{t.bootstrapConf(), data, 0o600}), nil
}

// sameCA says whether the CA file is there and has not expired; another cluster's is refused.
func (t *Task) sameCA(ctx context.Context, trusted []*x509.Certificate) (bool, error) {
	data, err := nodefiles.ReadIfExists(ctx, t.Host, t.Join.CACertPath)
	if err != nil || data == nil {
		return false, err
	}
	if err := t.checkCA(t.Join.CACertPath, data, trusted); err != nil {
		return false, err
	}
	list, err := certs.ParseCerts(data)
	return err == nil && t.now().Before(list[0].NotAfter), err
}

// checkBootstrap refuses an existing file that leads to another cluster.
func (t *Task) checkBootstrap(ctx context.Context, trusted []*x509.Certificate) error {
	conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, t.bootstrapConf())
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, nodefiles.ErrNotKubeconfig):
		return nil // an incomplete file holds nothing worth keeping
	case err != nil:
		return err
	case conf.Cluster == nil || len(conf.Cluster.CertificateAuthorityData) == 0:
		return nil
	}
	return t.checkCA(t.bootstrapConf(), conf.Cluster.CertificateAuthorityData, trusted)
}

// checkCA refuses a CA that is not among the trusted ones.
func (t *Task) checkCA(name string, ca []byte, trusted []*x509.Certificate) error {
	list, err := certs.ParseCerts(ca)
	if err == nil && slices.ContainsFunc(trusted, certs.SameAuthorityAs(list[0])) {
		return nil
	}
	if err == nil {
		err = fmt.Errorf("its CA has the hash %s, the cluster's has %s", certs.Pin(list[0]), certs.Pin(trusted[0]))
	}
	return faults.CodeUnsafe.Fault(name+" does not belong to the cluster that this node joins", err).With(
		faults.Here.Run("if this node was part of another cluster", "hactl reset"),
		faults.Say("or move the file away, and run the same command again"))
}

// bootstrap is the content of bootstrap-kubelet.conf.
func (t *Task) bootstrap() ([]byte, error) {
	conf := nodefiles.Current(t.Join.Bootstrap.DeepCopy())
	if conf.Cluster == nil {
		return nil, errors.New("what discovery found has no current context with a cluster")
	}
	if t.Join.Server != "" {
		conf.Cluster.Server = t.Join.Server
	}
	data, err := clientcmd.Write(*conf.Config)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", bootstrapFile, err)
	}
	return data, nil
}

// findClientCA points the kubelet at the CA that a worker has. The cluster's configuration names the
// directory of the control planes, and a join writes to the usual one.
func (t *Task) findClientCA(ctx context.Context, auth *kubeletconfig.KubeletX509Authentication) {
	ofPlanes, own := path.Join(t.Cluster.CertificatesDir, "ca.crt"), path.Join(config.DefaultCertsDir, "ca.crt")
	if auth.ClientCAFile != ofPlanes || nodefiles.Any(ctx, t.Host, ofPlanes) {
		return
	}
	if t.Join != nil && t.Join.Worker && t.Join.CACertPath == own || t.Join == nil && nodefiles.Any(ctx, t.Host, own) {
		auth.ClientCAFile = own
	}
}
