package cluster_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/kubeadmtest"
	"github.com/hactl/hactl/internal/controlplane/atrest"
)

func TestExamplesEncryptSecrets(t *testing.T) {
	files, err := filepath.Glob("../../docs/examples/*.yaml")
	noError(t, err)
	equal(t, "there are examples", true, len(files) > 0)
	for _, file := range files {
		data, err := os.ReadFile(file)
		noError(t, err)
		s, err := cluster.Load(file, ".", data)
		noError(t, err)
		equal(t, file, config.On, s.Cluster.SecretsEncryption)
	}
}

func TestNewClusterIsEncryptedWithoutAFurtherStep(t *testing.T) {
	three := strings.Fields("10.0.0.1 10.0.0.2 10.0.0.3")
	for _, in := range []cluster.NewInput{
		{Hosts: three[:1]}, {Hosts: three[:2]}, {Hosts: three, VirtualIP: "10.0.0.9/24", Recipient: recipient},
		{Hosts: append(three, "10.0.0.4", "10.0.0.5"), Endpoint: "api.example.com"},
		{Hosts: strings.Fields("fd00::1 fd00::2 fd00::3"), VirtualIP: "fd00::9/64"},
	} {
		made, err := cluster.New(in)
		noError(t, err)
		changes := map[atrest.Mode]int{}
		for _, file := range []string{made.Config, kubeadmtest.WithoutEncryption(made.Config)} {
			simulate(t, "single", func(s *site) {
				s.file = file
				s.apply().exits(0)
				changes[atrest.ModeOf(s.Config)] = len(s.Changes)
				s.apply().exits(0, "Nothing to do")
			})
		}
		equal(t, "kinds of cluster", 2, len(changes))
		equal(t, "changes of the hosts", changes[atrest.Disabled], changes[atrest.Enabled])
	}
}

func TestNewRequestsMemoryWhereControlPlanesRunApplications(t *testing.T) {
	// The smallest control plane, less the kubelet's reserve, flannel, three DNS pods and an application.
	const roomMiB = 1700 - 100 - 50 - 3*70 - 256
	requested := func(hosts ...string) (mebibytes int64) {
		made, err := cluster.New(cluster.NewInput{Hosts: hosts})
		noError(t, err)
		s, err := cluster.Load("new", ".", []byte(made.Config))
		noError(t, err)
		m := s.Cluster.MemoryRequests
		for _, text := range strings.Fields(strings.Join([]string{m.APIServer, m.Etcd, m.ControllerManager, m.Scheduler}, " ")) {
			mebibytes += new(resource.MustParse(text)).Value() >> 20
		}
		return mebibytes
	}
	if alone := requested("10.0.0.1"); alone < 512 || alone > roomMiB {
		t.Errorf("a single machine requests %d MiB", alone)
	}
	equal(t, "requests beside a worker", 0, requested("10.0.0.1", "10.0.0.2"))
}
