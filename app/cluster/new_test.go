package cluster_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
)

func TestNewFileMakesACluster(t *testing.T) {
	for _, c := range []struct {
		in    cluster.NewInput
		nodes string
	}{
		{cluster.NewInput{Hosts: []string{"10.0.0.1"}}, "cp-1"},
		{cluster.NewInput{Hosts: []string{"no=10.0.0.1", "10.0.0.2"}, Version: "1.36.4"}, "no worker-1"},
		{cluster.NewInput{Hosts: strings.Fields("10.0.0.1 10.0.0.2 10.0.0.3 10.0.0.4"), VirtualIP: "10.0.0.9/24"}, "cp-1 cp-2 cp-3 worker-1"},
		{cluster.NewInput{Hosts: strings.Fields("fd00::1 fd00::2 fd00::3"), Endpoint: "api.example.com"}, "cp-1 cp-2 cp-3"},
	} {
		simulate(t, "single", func(s *site) {
			r, err := cluster.New(c.in)
			noError(s, err)
			equal(s, "warnings", "", strings.Join(r.Warnings, "\n"))
			s.file = r.Config
			s.apply().exits(0)
			equal(s, "nodes", c.nodes, keys(s.Nodes))
			equal(s, "pods run on the control plane", c.nodes != "no worker-1", len(s.Nodes[strings.Fields(c.nodes)[0]].Taints) == 0)

			s.writeLocal("ssh.conf", "")
			s.file = strings.Replace(regexp.MustCompile(`(?m)^#(\S|  )`).ReplaceAllString(s.file, "$1"), "age1…", recipient, 1)
			equal(s, "charts without the comment signs", 1, len(s.input().Spec.Charts))
		})
	}
}

func TestNewTakesUsers(t *testing.T) {
	for _, host := range []string{"admin@10.0.0.1", "admin@fd00::1"} {
		r, err := cluster.New(cluster.NewInput{Hosts: []string{"a=" + host}})
		noError(t, err)
		s, err := cluster.Load("new", ".", []byte(r.Config))
		noError(t, err)
		equal(t, "destination", host, s.Hosts[0].Destination)
	}
}

func TestNewRefuses(t *testing.T) {
	one := []string{"10.0.0.1"}
	for want, in := range map[string]cluster.NewInput{
		"--virtual-ip 10.0.0.100/24": {Hosts: strings.Fields("10.0.0.1 10.0.0.2 10.0.0.3")},
		"is not [NAME=]":             {Hosts: []string{"a.example.com"}},
		"cannot have 2":              {Hosts: one, ControlPlanes: 2},
		"must be a DNS name":         {Hosts: one, VirtualIP: "10.0.0.9", Endpoint: "10.0.0.8"},
		"not an exact version":       {Hosts: one, Version: "stable"},
		"is also used":               {Hosts: append(one, one...)},
	} {
		_, err := cluster.New(in)
		if err == nil || app.Explain(err).Code != faults.CodeUsage || !strings.Contains(app.Explain(err).String(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestMergeKeepsOtherClusters(t *testing.T) {
	const own = `current-context: work
clusters: [{name: work, cluster: {server: "https://work.example.com"}}]
contexts: [{name: work, context: {cluster: work, user: work}}]
users: [{name: work, user: {token: kept}}]`
	const issued = `current-context: a
clusters: [{name: b, cluster: {server: "https://10.0.0.100:8443", certificate-authority-data: Q0E=}}]
contexts: [{name: a, context: {cluster: b, user: c}}]
users: [{name: c, user: {client-certificate-data: Q0E=, client-key-data: KEY}}]`
	file := filepath.Join(t.TempDir(), "config")
	noError(t, os.WriteFile(file, []byte(own), 0o600))
	t.Setenv("KUBECONFIG", file)
	simulate(t, "stacked", func(s *site) {
		merge := func(name, key string) error {
			in := s.input()
			s.Machines["cp-1"].Disk[clustertest.KubeconfigFile] = strings.Replace(issued, "KEY", key, 1)
			_, err := cluster.MergeKubeconfig(s.Context(), in, cluster.User{Name: "a", Groups: []string{"b"}}, name)
			return err
		}
		noError(s, merge("", "b2xk"))
		noError(s, merge("", "bmV3"))
		s.saw(nil, merge("work", "bmV3")).exits(faults.CodeUnsafe, "--context")
		merged, err := clientcmd.LoadFromFile(file)
		noError(s, err)
		equal(s, "contexts", "hactl-10.0.0.100 work", keys(merged.Contexts))
		equal(s, "the current context and its token", "work kept", merged.CurrentContext+" "+merged.AuthInfos["work"].Token)
		equal(s, "key", "new", string(merged.AuthInfos["hactl-10.0.0.100"].ClientKeyData))
	})
}

func TestNewTakesANameAKeyAndADNSName(t *testing.T) {
	r, err := cluster.New(cluster.NewInput{
		Hosts: []string{"admin@10.0.0.11", "10.0.0.12", "10.0.0.13", "10.0.0.21"}, VirtualIP: "10.0.0.100/24", Endpoint: "api.example.com",
		Name: "shop", Recipient: recipient, SSHPort: 2222,
	})
	noError(t, err)
	s, err := cluster.Load("cluster.yaml", t.TempDir(), []byte(r.Config))
	noError(t, err)
	equal(t, "the file", []string{"shop", "api.example.com:16443", "ssh://admin@10.0.0.11:2222", "fast"},
		[]string{s.Cluster.Name, s.Cluster.ControlPlaneEndpoint.String(), s.Hosts[0].Destination, string(s.Cluster.Failover)})
	equal(t, "snapshots, and pods on the control planes", true, s.Snapshots != nil && s.Labeling(s.Hosts[0]).RunsPods)
}
