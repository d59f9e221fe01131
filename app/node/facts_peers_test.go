package node

import (
	"os"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
)

func TestFactsOfDualStackKubelet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.File("/etc/default/kubelet", "KUBELET_EXTRA_ARGS=--node-ip=fd00::21,10.0.0.21 --v=2\n", 0o644)
		if got := facts(t, w.Ports()).Address; got != "fd00::21,10.0.0.21" {
			t.Errorf("the address is %q", got)
		}
	})
}

func TestFactsNameTheClientsOfEtcd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.File(etcdmember.UnitFile, "", 0o644)
		w.File("/proc/net/tcp", `  sl  local_address rem_address   st
   0: 0B00000A:094B 00000000:0000 0A
   1: 0B00000A:094B 0C00000A:C350 01
   2: 0B00000A:094B 0C00000A:C351 01
   3: 0B00000A:094B 0D00000A:C350 06
   4: 0B00000A:094C 0E00000A:C350 01
   5: 0B00000A:094B 0B00000A:C350 01
   6: 0100007F:094B 0100007F:C350 01
`, 0o444)
		w.File("/proc/net/tcp6", "0: 000000FD000000000000000001000000:094B 000000FD000000000000000002000000:C350 01\n", 0o444)
		if diff := cmp.Diff([]string{"10.0.0.12", "fd00::2"}, facts(t, w.Ports()).EtcdClients); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
	})
}

func TestFactsOfLoadBalancer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		for p, name := range map[loadbalancer.Program]string{loadbalancer.HAProxy: "haproxy.cfg", loadbalancer.Keepalived: "keepalived.conf"} {
			data, err := os.ReadFile("../../templates/lbfiles/testdata/" + name)
			must(t, err)
			w.File(p.File(), string(data), 0o644)
		}
		if lb := facts(t, w.Ports()).LoadBalancer; lb.VirtualIP != "10.10.10.100" || lb.Port == 0 || len(lb.Servers) == 0 {
			t.Errorf("got %+v", lb)
		}
	})
}

func TestFactsNameTheCluster(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		if got := facts(t, w.Ports()).Cluster; got.Name != "kubernetes" || got.Server == "" {
			t.Errorf("got %+v", got)
		}
	})
}
