package cluster_test

import (
	"errors"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
)

func TestCreationWaitsForTheHostsThatItNeeds(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.busyUntil("etcd-3", time.Minute, errors.New("the disk is full"))
		s.apply().exits(faults.CodeFailed, "etcd-3", "the disk is full").neverRan("etcd init")
	})
}

func TestRenewalLeavesTheKubeconfigOfAWorkerWithoutLocalBalancer(t *testing.T) {
	const file, content = "/etc/kubernetes/kubelet.conf", "clusters: [{name: a, cluster: {server: 'https://10.0.0.100:8443'}}] # the kubelet's"
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		worker := s.Machines["worker-1"]
		worker.Kubelet.Expired, worker.Disk[file] = true, content
		s.Machines["cp-1"].Disk[clustertest.KubeconfigFile] = "clusters: [{name: a, cluster: {server: 'https://endpoint'}}]"
		s.saw(cluster.Renew(s.Context(), s.input(), "all")).exits(0)
		equal(s, "expired", false, worker.Kubelet.Expired)
		equal(s, file, content, worker.Disk[file])
	})
}

func TestKubeVIPFromTheFileStandsInWithinTheSameRun(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithKubeVIP()
		delete(s.Machines["cp-2"].Disk, clustertest.KubeVIPFile)
		delete(s.Machines["cp-3"].Disk, clustertest.KubeVIPFile)
		s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}")
		s.apply().exits(faults.CodeUnsafe, "no other host can serve the endpoint").unchanged()
		s.set("Hosts", "files: ["+kubeVIPEntry+"]")
		s.apply().exits(0)
	})
}
