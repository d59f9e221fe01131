// Package export describes the workers of a cluster to other engines, which then run the same node
// commands as hactl cluster does. It contacts no host.
package export

import (
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
)

// anyWorker stands for a worker that the file does not list.
func anyWorker() spec.Host { return spec.Host{Role: spec.Worker} }

// Endpoint returns where workers join.
func Endpoint(s *spec.Spec) config.HostPort {
	return s.Init(s.Present(spec.ControlPlane)[0]).Endpoint()
}

func joinFlags(s *spec.Spec) []string {
	flags := append([]string{"--prepare"}, s.SourceFlags()...)
	if s.OpenFirewall {
		flags = append(flags, "--open-firewall")
	}
	if mirror := s.Software.RegistryMirror; mirror != "" {
		flags = append(flags, "--registry-mirror", mirror)
	}
	return flags
}
