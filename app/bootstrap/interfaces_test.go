package bootstrap_test

import (
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/workflow"
)

// The default route leads to 10.0.2.15, and the other nodes are in 192.168.56.0/24.
func TestTwoInterfaces(t *testing.T) {
	for name, c := range map[string]struct {
		program, endpoint, given, flags string
		advertised, nodeIP              string
	}{
		"TowardsTheEndpoint": {endpoint: "192.168.56.100", advertised: "192.168.56.11", nodeIP: "192.168.56.11"},
		"Given":              {given: "192.168.56.11", advertised: "192.168.56.11", nodeIP: "192.168.56.11"},
		"DefaultRoute":       {endpoint: "10.0.2.100", advertised: "10.0.2.15"},
		"AsKubeadm":          {program: "kubeadm", endpoint: "192.168.56.100", advertised: "10.0.2.15"},
		"SetUpAlready":       {flags: `KUBELET_KUBEADM_ARGS=""`, endpoint: "192.168.56.100", advertised: "10.0.2.15"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, in := apptest.NewWorld(t), apptest.Input()
			if c.flags != "" {
				w.File("/var/lib/kubelet/kubeadm-flags.env", c.flags, 0o644)
			}
			ports := w.Ports()
			ports.Program = c.program
			ports.Address = func() (netip.Addr, error) { return netip.MustParseAddr("10.0.2.15"), nil }
			ports.Addresses = func() ([]netip.Prefix, error) {
				return []netip.Prefix{netip.MustParsePrefix("10.0.2.15/24"), netip.MustParsePrefix("192.168.56.11/24")}, nil
			}
			in.Config.Cluster.ControlPlaneEndpoint = config.HostPort{Host: c.endpoint}
			in.Config.Local.Address, _ = netip.ParseAddr(c.given)
			s, err := bootstrap.Prepare(t.Context(), app.NewMachine(ports, true), in, func(workflow.Event) {})
			if err != nil {
				t.Fatal(err)
			}
			defer s.PKI.Keys.Close()
			if arg, _ := config.LastArg(in.Config.Node.KubeletArgs, "node-ip"); arg.Value != c.nodeIP || in.Config.Local.Address.String() != c.advertised {
				t.Errorf("%s: advertises %s with node-ip %q", name, in.Config.Local.Address, arg.Value)
			}
		})
	}
}
