package nodefiles

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

var (
	// ErrNotKubeconfig says that data is not a kubeconfig. It replaces the
	// decoder's error, which may quote a key.
	ErrNotKubeconfig = errors.New("it is not a kubeconfig")
	// ErrNoContext says that a kubeconfig has no usable current context.
	ErrNoContext = errors.New("the current context names no cluster and user of the file")
)

// Kubeconfig is a kubeconfig with what its current context names: nil where it
// names nothing.
type Kubeconfig struct {
	*api.Config
	Cluster *api.Cluster
	User    *api.AuthInfo
}

// Current returns a kubeconfig with what its current context names.
func Current(c *api.Config) Kubeconfig {
	k := Kubeconfig{Config: c}
	if current := c.Contexts[c.CurrentContext]; current != nil {
		k.Cluster, k.User = c.Clusters[current.Cluster], c.AuthInfos[current.AuthInfo]
	}
	return k
}

// ParseKubeconfig decodes a kubeconfig. The error is ErrNotKubeconfig.
func ParseKubeconfig(data []byte) (Kubeconfig, error) {
	c, err := clientcmd.Load(data)
	if err != nil {
		return Kubeconfig{}, ErrNotKubeconfig
	}
	return Current(c), nil
}

// ReadKubeconfig reads and decodes a kubeconfig file. The error wraps
// fs.ErrNotExist if there is none, ErrNotKubeconfig if it cannot be decoded.
func ReadKubeconfig(ctx context.Context, files host.Files, file string) (Kubeconfig, error) {
	data, err := files.ReadFile(ctx, file)
	if err != nil {
		return Kubeconfig{}, fmt.Errorf("read %s: %w", file, err)
	}
	k, err := ParseKubeconfig(data)
	if err != nil {
		return k, fmt.Errorf("read %s: %w", file, err)
	}
	return k, nil
}

// Usable returns ErrNoContext unless the current context names a cluster and a
// user.
func (k Kubeconfig) Usable() error {
	if k.Cluster == nil || k.User == nil {
		return ErrNoContext
	}
	return nil
}

// TrustedKubeconfig reads a kubeconfig of this node ("admin.conf"), with its CA inside. It returns
// nil if the file does not exist, and a fault, which does not quote the file,
// unless it names a cluster and holds its CA.
func TrustedKubeconfig(ctx context.Context, files host.Files, name string) (*Kubeconfig, error) {
	k, err := ReadKubeconfig(ctx, files, Conf(name))
	if c := k.Cluster; c != nil && len(c.CertificateAuthorityData) == 0 {
		if c.CertificateAuthorityData, err = Content(ctx, files, path.Dir(Conf(name)), nil, c.CertificateAuthority); err == nil {
			c.CertificateAuthority = ""
		}
	}
	switch {
	case k.Config == nil && errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil && !errors.Is(err, ErrNotKubeconfig) && !errors.Is(err, fs.ErrNotExist):
		return nil, err
	case k.Cluster == nil || len(k.Cluster.CertificateAuthorityData) == 0:
		return nil, faults.CodeFailed.Fault(Conf(name)+" is not a kubeconfig with a cluster and its CA", nil,
			"move it away, and run the same command again")
	}
	return &k, nil
}

// CanLogIn says whether the client certificate that the kubeconfig points to
// exists.
func (k Kubeconfig) CanLogIn(ctx context.Context, files host.Files) bool {
	return k.User != nil && (k.User.ClientCertificate == "" || Any(ctx, files, k.User.ClientCertificate))
}

// Content returns data, or else the content of the file that a kubeconfig in
// directory dir names, resolved as client-go does; nil if it has neither. The
// error wraps fs.ErrNotExist if the named file does not exist.
func Content(ctx context.Context, files host.Files, dir string, data []byte, name string) ([]byte, error) {
	if len(data) > 0 || name == "" {
		return data, nil
	}
	if !path.IsAbs(name) {
		name = path.Join(dir, name)
	}
	data, err := files.ReadFile(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return data, nil
}
