package profile

import (
	_ "embed"
	"path"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
)

const (
	// Dir holds the files that the API server reads.
	Dir = config.KubernetesDir + "/hardening"
	// LogDir holds the audit log.
	LogDir = "/var/log/kubernetes/audit"

	auditPolicyFile    = Dir + "/audit-policy.yaml"
	admissionFile      = Dir + "/admission.yaml"
	authenticationFile = Dir + "/authentication.yaml"
)

var (
	//go:embed audit-policy.yaml
	auditPolicy string
	//go:embed admission.yaml
	admission string
	//go:embed authentication.yaml
	authentication string
)

// AllFiles returns the files of the profile, whether or not a cluster uses them.
func AllFiles() []host.Content {
	return []host.Content{
		{Path: auditPolicyFile, Data: []byte(auditPolicy)},
		{Path: admissionFile, Data: []byte(admission)},
		{Path: authenticationFile, Data: []byte(authentication)},
	}
}

// Files returns those of the profile's files that the API server's arguments name.
func Files(c *config.Cluster) []host.Content {
	return slices.DeleteFunc(AllFiles(), func(f host.Content) bool {
		return !slices.ContainsFunc(c.APIServer.ExtraArgs, func(a config.Arg) bool { return a.Value == f.Path })
	})
}

// FileNames returns the names of all files that hactl may have written into Dir.
func FileNames() (names []string) {
	for _, f := range AllFiles() {
		names = append(names, path.Base(f.Path))
	}
	return names
}

// NotProvided returns the paths that are not among the cluster's Files.
func NotProvided(c *config.Cluster, paths []string) []string {
	for _, f := range Files(c) {
		paths = without(paths, f.Path)
	}
	return paths
}

// UsesLogDir reports whether the API server has the profile's volume for its audit log.
func UsesLogDir(c *config.Cluster) bool {
	return slices.Contains(c.APIServer.ExtraVolumes, logVolume())
}
