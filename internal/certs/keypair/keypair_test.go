package keypair

import (
	"context"
	"slices"
	"testing"

	"k8s.io/client-go/tools/clientcmd/api"
	certutil "k8s.io/client-go/util/cert"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/port/host"
)

// rotating is a machine whose kubelet replaces its certificate and key after every read.
type rotating struct{ host.Files }

func (rotating) ReadFile(context.Context, string) ([]byte, error) {
	cert, key, err := certutil.GenerateSelfSignedCertKey("cp-1", nil, nil)
	return slices.Concat(cert, key), err
}

func TestFileWithBothIsReadOnce(t *testing.T) {
	const file = "/var/lib/kubelet/pki/kubelet-client-current.pem"
	for name, load := range map[string]func() (certs.Pair, Problems){
		"Load": func() (certs.Pair, Problems) {
			return Load(From(t.Context(), rotating{}), Files{Cert: file, Key: file})
		},
		"OfUser": func() (certs.Pair, Problems) {
			return OfUser(t.Context(), rotating{}, "/etc/kubernetes", &api.AuthInfo{ClientCertificate: file, ClientKey: file})
		},
	} {
		pair, problems := load()
		if len(problems) > 0 {
			t.Fatalf("%s: %v", name, problems)
		}
		if !certs.SamePublicKey(pair.Cert.PublicKey, pair.Key.Public()) {
			t.Errorf("%s: the key belongs to another certificate", name)
		}
	}
}
