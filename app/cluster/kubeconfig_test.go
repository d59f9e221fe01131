package cluster_test

import (
	"os"
	"path/filepath"
	"testing"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/internal/clustertest"
)

const kubeconfigOfAnn = `current-context: ann@laptop@shop
clusters: [{name: shop, cluster: {server: "https://10.0.0.11:6443", certificate-authority-data: Q0E=}}]
contexts: [{name: ann@laptop@shop, context: {cluster: shop, user: ann@laptop}}]
users: [{name: ann@laptop, user: {client-certificate-data: Q0E=, client-key-data: a2V5}}]`

func TestAKubeconfigHasTheSameNamesForEveryOperator(t *testing.T) {
	simulate(t, "single", func(s *site) {
		in := s.input()
		s.Machines["cp-1"].Disk[clustertest.KubeconfigFile] = kubeconfigOfAnn
		text, err := cluster.Kubeconfig(s.Context(), in, cluster.User{Name: "ann@laptop", Alias: "admin"})
		noError(s, err)
		c, err := clientcmd.Load([]byte(text))
		noError(s, err)
		equal(s, "names", []string{"admin", "admin@shop", "admin@shop"}, []string{keys(c.AuthInfos), keys(c.Contexts), c.CurrentContext})
		equal(s, "key", "key", string(c.AuthInfos[c.Contexts[c.CurrentContext].AuthInfo].ClientKeyData))
	})
}

func TestMergeMakesTheFilePrivate(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config")
	noError(t, os.WriteFile(file, nil, 0o600))
	noError(t, os.Chmod(file, 0o644))
	t.Setenv("KUBECONFIG", file)
	simulate(t, "single", func(s *site) {
		in := s.input()
		s.Machines["cp-1"].Disk[clustertest.KubeconfigFile] = kubeconfigOfAnn
		_, err := cluster.MergeKubeconfig(s.Context(), in, cluster.User{Name: "ann@laptop"}, "")
		noError(s, err)
		info, err := os.Stat(file)
		noError(s, err)
		equal(s, "mode", "-rw-------", info.Mode().String())
	})
}
