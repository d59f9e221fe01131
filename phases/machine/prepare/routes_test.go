package prepare

import (
	"net/netip"
	"strings"
	"testing"

	proxyv1 "k8s.io/kube-proxy/config/v1alpha1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestUFWForwardsToPodsFromAnywhereOnlyIfNodePortsNeedThat(t *testing.T) {
	for name, c := range map[string]struct {
		flannel, want bool
		mode          proxyv1.ProxyMode
		policy        string
	}{
		"Flannel":      {flannel: true},
		"OtherNetwork": {want: true},
		"NFTables":     {flannel: true, mode: "nftables", want: true},
		"Rejects":      {flannel: true, policy: `DEFAULT_FORWARD_POLICY="REJECT"`, want: true},
	} {
		task := Task{Host: hosttest.NewMemory(), Role: Worker, Cluster: &config.Cluster{}, Flannel: c.flannel, Routes: "10.0.9.0/24"}
		task.Cluster.Networking.PodSubnets = []netip.Prefix{netip.MustParsePrefix("10.244.0.0/16")}
		task.Cluster.KubeProxy.Mode = c.mode
		if err := task.Host.WriteFile(t.Context(), "/etc/default/ufw", []byte(c.policy), 0o644); err != nil {
			t.Fatal(err)
		}
		got := firewall.UFW.Command(task.openings(t.Context())...)
		if strings.Contains(got, "route allow to ") != c.want || !strings.Contains(got, "route allow from 10.0.9.0/24 to 10.244.0.0/16") {
			t.Errorf("%s: %s", name, got)
		}
	}
}
