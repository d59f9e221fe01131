package cluster_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/phases/health"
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

// finding returns an input whose operator finds the endpoint like this, and collects its warnings.
func (s *site) finding(endpoint health.APIServer, warnings *string) cluster.Input {
	in := s.input()
	s.Machines["cp-1"].Disk[clustertest.KubeconfigFile] = kubeconfigOfAnn
	in.AskEndpoint = func(_ context.Context, url string, _ []byte) health.APIServer {
		endpoint.URL = url
		return endpoint
	}
	in.Warn = func(text string) { *warnings += text }
	return in
}

func TestKubeconfigSaysWhatKeepsKubectlFromTheEndpoint(t *testing.T) {
	oneDead := []health.Record{{Address: "10.0.0.9", State: health.Timeout}, {Address: "10.0.0.11", State: health.OK}}
	for name, c := range map[string]struct {
		found     health.APIServer
		noCluster bool
		want      []string
	}{
		"Reached": {found: health.APIServer{State: health.OK}},
		"BehindNAT": {found: health.APIServer{State: health.Timeout}, want: []string{
			"your machine cannot reach the endpoint 10.0.0.11:6443 (timeout)", "-N -L 127.0.0.1:16443:10.0.0.11:6443 ",
			"kubectl --kubeconfig FILE config set-cluster shop --server https://127.0.0.1:16443 --tls-server-name 10.0.0.11\n",
		}},
		"DownForAll":  {found: health.APIServer{State: health.Refused}, noCluster: true, want: []string{"hactl cluster status"}},
		"DeadAddress": {found: health.APIServer{State: health.OK, Records: oneDead}, want: []string{"delete the DNS record", " A 10.0.0.9"}},
	} {
		simulate(t, "single", func(s *site) {
			if !c.noCluster {
				s.apply().exits(0)
			}
			var warnings string
			_, err := cluster.Kubeconfig(s.Context(), s.finding(c.found, &warnings), cluster.User{Name: "ann@laptop"})
			noError(s, err)
			equal(s, name+" warns", len(c.want) > 0, warnings != "")
			for _, want := range c.want {
				if !strings.Contains(warnings, want) {
					s.Errorf("%s: want %q in:\n%s", name, want, warnings)
				}
			}
		})
	}
}

func TestMergeKeepsTheWayAroundANAT(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config")
	t.Setenv("KUBECONFIG", file)
	for name, c := range map[string]struct{ endpoint, serverName, want, keptName string }{
		"Tunnel":             {endpoint: "10.0.0.11", serverName: "10.0.0.11", want: "https://127.0.0.1:16443", keptName: "10.0.0.11"},
		"BalancerOnEachNode": {endpoint: "127.0.0.1", serverName: "127.0.0.1", want: "https://127.0.0.1:16443", keptName: "127.0.0.1"},
		"EndpointHasMoved":   {endpoint: "10.0.0.11", serverName: "10.0.0.10", want: "https://10.0.0.11:6443"},
	} {
		own := `clusters: [{name: shop, cluster: {server: "https://127.0.0.1:16443", certificate-authority-data: Q0E=, tls-server-name: ` +
			c.serverName + `}}]`
		noError(t, os.WriteFile(file, []byte(own), 0o600))
		simulate(t, "single", func(s *site) {
			var warnings string
			in := s.finding(health.APIServer{State: health.Timeout}, &warnings)
			s.Machines["cp-1"].Disk[clustertest.KubeconfigFile] = strings.Replace(kubeconfigOfAnn, "10.0.0.11", c.endpoint, 1)
			_, err := cluster.MergeKubeconfig(s.Context(), in, cluster.User{Name: "ann@laptop"}, "shop")
			noError(s, err)
			merged, err := clientcmd.LoadFromFile(file)
			noError(s, err)
			equal(s, name, c.want, merged.Clusters["shop"].Server)
			equal(s, name+" warns", c.keptName == "", warnings != "")
			equal(s, name+" expects the name", c.keptName, merged.Clusters["shop"].TLSServerName)
		})
	}
}
