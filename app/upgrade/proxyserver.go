package upgrade

import (
	"context"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
)

// keepProxyServer makes a change of the configuration keep a server that someone else has given
// kube-proxy. Only apiBalancer: local is a setting for that server.
func (x *session) keepProxyServer(ctx context.Context, s *configuring, change *reconfiguration, earlier []string) error {
	if s.pods.Worker || s.addons.Cluster.ProxyDisabled {
		return nil
	}
	before := *s.config
	before.Cluster = *change.from
	s.addons.OwnServers = append([]string{change.server, "https://" + before.Endpoint().String(), "https://" + s.config.Endpoint().String()}, earlier...)
	server, _, err := s.addons.ForeignServer(ctx)
	server = textfile.Foreign(server)
	switch {
	case server == "":
	case change.to.APIBalancer == config.LocalBalancer && change.from.APIBalancer != config.LocalBalancer:
		s.addons.OwnServers = nil
		x.notify(x.m.Warning("apiBalancer: local replaces the server " + server + ", which someone has given kube-proxy"))
	case change.to.ControlPlaneEndpoint != change.from.ControlPlaneEndpoint:
		x.notify(x.m.Warning("kube-proxy keeps the server " + server + ", which someone has given it; to change that: kubectl -n kube-system edit configmap kube-proxy"))
	}
	return err
}
