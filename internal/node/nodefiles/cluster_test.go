package nodefiles_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

func TestCluster(t *testing.T) {
	const manifest = `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver}
spec:
  containers:
  - name: kube-apiserver
    command:
    - kube-apiserver
    - --client-ca-file=/srv/pki/ca.crt
    - --etcd-servers=https://10.0.0.31:2379
    - --etcd-cafile=/srv/etcd/ca.crt
    - --etcd-certfile=/srv/pki/etcd.crt
    - --etcd-keyfile=/srv/pki/etcd.key
`
	cases := map[string]struct {
		reason   string
		local    bool // a static pod of etcd is there
		certDir  string
		external *config.ExternalEtcd
		dir      string
	}{
		"External": {"no member here", false, "", &config.ExternalEtcd{CAFile: "/srv/etcd/ca.crt", CertFile: "/srv/pki/etcd.crt", KeyFile: "/srv/pki/etcd.key"}, "/srv/pki"},
		"Stacked":  {"a member here", true, "", nil, "/srv/pki"},
		"CertDir":  {"the user knows better", true, "/root/pki", nil, "/root/pki"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			files := host.NewMemory()
			file := func(name, content string) {
				if err := files.WriteFile(t.Context(), name, []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			file("/etc/kubernetes/manifests/kube-apiserver.yaml", manifest)
			if c.local {
				file("/etc/kubernetes/manifests/etcd.yaml", "kind: Pod")
			}
			got, err := nodefiles.Cluster(t.Context(), files, c.certDir)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.external, got.Etcd.External); diff != "" || got.CertificatesDir != c.dir {
				t.Errorf("%s: certificates in %s, want %s; external etcd -want +got:\n%s", c.reason, got.CertificatesDir, c.dir, diff)
			}
		})
	}
}
