package publish

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// HasCA says whether this node can upload the certificates in dir to the
// cluster that has these CAs: its CA must be one of them, and have its key. The
// error is a *faults.Fault, or of a file that cannot be read.
func HasCA(ctx context.Context, files host.Files, dir string, cas []*x509.Certificate) error {
	file := path.Join(dir, "ca.crt")
	data, err := files.ReadFile(ctx, file)
	if errors.Is(err, fs.ErrNotExist) {
		return faults.CodeFailed.Fault("the certificates cannot be uploaded: there is no "+file+" on this machine", nil,
			"run the same command on a control-plane node")
	}
	if err != nil {
		return err
	}
	own, err := certs.ParseCerts(data)
	if err != nil {
		return fmt.Errorf("read %s: %w", file, err)
	}
	if !slices.ContainsFunc(cas, certs.SameAuthorityAs(own[0])) {
		return faults.CodeUnsafe.Fault("this machine's "+file+" is not the CA of the cluster that the kubeconfig leads to", errors.New("its keys would be uploaded to another cluster"),
			"give the kubeconfig of this node's cluster: --kubeconfig "+nodefiles.Conf("admin.conf"))
	}
	key := path.Join(dir, "ca.key")
	if _, err := files.Stat(ctx, key); errors.Is(err, fs.ErrNotExist) {
		return faults.CodeUsage.Fault("the certificates cannot be uploaded: "+key+" is not on this machine, so the CA is an external one", certs.ErrExternalCA,
			"make the certificates of the new node with the external CA; this makes keys and signing requests: hactl certs generate-csr",
			"then join it with --control-plane added to what this prints: hactl token create --print-join-command")
	}
	return nil
}
