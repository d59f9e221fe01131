package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
)

func TestStatusNamesAHostThatIgnoresTheRegistries(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["worker-1"].IgnoredRegistries = "containerd ignores them, because of line 15"
		s.saw(cluster.Status(s.Context(), s.input())).exits(0, "worker-1: containerd ignores them, because of line 15")
	})
}

func TestAnInsecureRegistryPointsToTheManual(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		for _, field := range []string{"insecure", "insecure_skip_verify", "plainHTTP"} {
			file := s.file
			s.set("Hosts", "registries: [{name: 'r.example.com:5000', "+field+": true}]")
			_, err := cluster.Load("cluster.yaml", s.dir, []byte(s.file))
			s.saw(nil, err).exits(faults.CodeUsage, "http://", "hactl help hosts.md a-registry-without-tls")
			s.file = file
		}
	})
}
