// Package export describes the workers of a cluster to other engines, which then run the same node
// commands as hactl cluster does. It contacts no host.
package export

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
)

// anyWorker stands for a worker that the file does not list.
func anyWorker() spec.Host { return spec.Host{Role: spec.Worker} }

// Endpoint returns where workers join.
func Endpoint(s *spec.Spec) config.HostPort {
	return s.Init(s.Present(spec.ControlPlane)[0]).Endpoint()
}

func joinFlags(s *spec.Spec) []string {
	flags := slices.Concat([]string{"--prepare"}, s.SourceFlags(), s.SoftwareFlags())
	if s.OpenFirewall {
		flags = append(flags, s.FirewallFlags()...)
	}
	if mirror := s.Software.RegistryMirror; mirror != "" {
		flags = append(flags, "--registry-mirror", mirror)
	}
	return flags
}

// Omitted names the settings of the file that another engine does not give its workers.
func Omitted(s *spec.Spec) []string {
	fields := s.Unexported(anyWorker())
	for field, isSet := range map[string]bool{
		"labels":      slices.ContainsFunc(s.Labeling(anyWorker()).Lasting, func(entry string) bool { return !strings.Contains(entry, ":") }),
		"drainChecks": len(s.DrainChecks) > 0, "files with a selector": s.SelectsFiles(spec.Worker),
	} {
		if isSet {
			fields = append(fields, field)
		}
	}
	slices.Sort(fields)
	return fields
}
