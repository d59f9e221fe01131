package certarchive

import (
	"bytes"
	"errors"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/atrest"
)

func TestOnlyAnArchiveWithAKeyringHasFormat2(t *testing.T) {
	layout := NewLayout(&config.Cluster{CertificatesDir: config.DefaultCertsDir})
	for name, format := range map[string]string{
		"ca.crt":        `"version":1`,
		atrest.FileName: `"version":2`,
		// An export with --include-extra-files has had the key there.
		outside + config.DefaultCertsDir + "/" + atrest.FileName: `"version":1`,
	} {
		data, err := (&Bundle{Layout: layout, Files: Files{name: {Data: []byte("content")}}}).Encode()
		if err != nil || !bytes.Contains(data, []byte(format)) {
			t.Fatalf("with %s, the archive lacks %s: %v", name, format, err)
		}
		b, err := decode(data)
		if err != nil || len(b.Paths()) != 1 || b.Paths()[0] != layout.Path(name) {
			t.Fatalf("%s does not come back: %v", name, err)
		}
		if err := checkPlaces(layout, b.Files, []string{config.KubernetesDir}); err != nil {
			t.Errorf("%s may not be installed: %v", name, err)
		}
	}
	data, _ := (&Bundle{Layout: EtcdLayout(config.DefaultCertsDir, ForClient), Files: Files{atrest.FileName: {}}}).Encode()
	if _, err := decode(data); !errors.Is(err, sealed.ErrDamaged) {
		t.Errorf("credentials of etcd bring a keyring along: %v", err)
	}
}
