package discovery

import (
	"context"
	"testing"

	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/clusterinfo"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/testing/fuzztest"
)

// readless is a node of which no file may be read.
type readless struct {
	*hosttest.Memory
	t *testing.T
}

func (r readless) ReadFile(_ context.Context, name string) ([]byte, error) {
	r.t.Errorf("reads %s", name)
	return []byte("secret"), nil
}

// FuzzKubeconfig: a kubeconfig from a URL refers to nothing of this node.
func FuzzKubeconfig(f *testing.F) {
	const kubeconfig = "apiVersion: v1\nkind: Config\ncurrent-context: a\ncontexts: [{name: a, context: {cluster: a, user: a}}]\n" +
		"clusters: [{name: a, cluster: {server: 'https://a'}}]\nusers: [{name: a, user: {%}}]\n"
	for _, user := range []string{
		"token: a", "tokenFile: /a", "token: a, tokenFile: /a", "client-certificate: /a, client-key: /b", "exec: {command: /a}",
		"auth-provider: {name: a}", "client-certificate-data: YQ==, client-key-data: YQ==, client-key: /a",
	} {
		f.Add([]byte(kubeconfig[:len(kubeconfig)-4] + user + "}}]\n"))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		fuzztest.Within(t, func() {
			const from = "https://example.com/join.conf"
			task := &Task{Files: readless{hosttest.NewMemory(), t}, Discovery: config.Discovery{File: &config.FileDiscovery{Kubeconfig: from}}}
			conf, err := parseKubeconfig(from, data)
			if err != nil {
				return
			}
			cluster := clusterinfo.Cluster(conf)
			if usable(from, cluster) != nil {
				return
			}
			if _, err := task.embed(t.Context(), cluster.CertificateAuthorityData, &cluster.CertificateAuthority); err != nil {
				return
			}
			conf, err = task.credentials(t.Context(), conf, cluster)
			if err != nil {
				return
			}
			if u := nodefiles.Current(conf).User; refers(u) || clusterinfo.Cluster(conf).CertificateAuthority != "" {
				t.Errorf("%q is accepted", data)
			}
		})
	})
}

// refers says whether a user's credentials are not in the kubeconfig.
func refers(u *clientcmdapi.AuthInfo) bool {
	return u.Exec != nil || u.AuthProvider != nil || u.TokenFile+u.ClientCertificate+u.ClientKey != ""
}
