package spec

import (
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/profile"
)

// policyFlags name the files that decide whom an API server admits, and what it audits. Unlike certificates and
// kubeconfigs, they have nothing that belongs to one host.
var policyFlags = []string{
	"admission-control-config-file", "audit-policy-file", "authentication-config", "authorization-config",
	"authorization-policy-file", "oidc-ca-file", "token-auth-file",
}

// systemCAs are the names of the lists of CAs that a distribution updates on each host in its own time.
var systemCAs = []string{"ca-certificates.crt", "ca-bundle.crt", "ca-bundle.pem", "tls-ca-bundle.pem"}

// SharedFiles returns the paths of the files that a control plane has in common with others: its entries of files,
// and the API server's policies, whoever has written those.
func (s *Spec) SharedFiles(h Host) (paths []string) {
	for _, f := range s.FilesOf(h) {
		paths = append(paths, f.To)
	}
	if h.Role != ControlPlane {
		return paths
	}
	c := s.Cluster
	profile.Add(&c)
	for _, flag := range policyFlags {
		arg, _ := config.LastArg(c.APIServer.ExtraArgs, flag)
		file := onHost(arg.Value, c.APIServer.ExtraVolumes)
		if isHostPath(file) && !slices.Contains(paths, file) && !slices.Contains(systemCAs, path.Base(file)) {
			paths = append(paths, file)
		}
	}
	return paths
}

// warnOfAnonymous says if the file undoes the hardened profile's limit on anonymous requests. An authentication
// file that is only on the hosts is judged there.
func (l *loader) warnOfAnonymous() {
	c := &l.Cluster
	file := onHost(profile.AuthenticationFile(c), c.APIServer.ExtraVolumes)
	var content []byte
	for _, f := range l.Files {
		if f.To == file && f.isFor(ControlPlane) {
			content = f.Content
		}
	}
	warnings := profile.AnonymousWarnings(c, content)
	l.Documents.Locate(warnings)
	for _, w := range warnings {
		l.Warnings = append(l.Warnings, w.String())
		l.Documents.Warnings = l.Warnings
	}
}

// onHost returns where a component's file is on its host. hactl's own volumes have the same path on both sides.
func onHost(inside string, volumes []config.HostPathMount) string {
	file := inside
	longest := 0
	for _, v := range volumes {
		mount := path.Clean(v.MountPath)
		if rest, isBelow := strings.CutPrefix(inside+"/", mount+"/"); isBelow && len(mount) > longest {
			file = path.Join(v.HostPath, rest)
			longest = len(mount)
		}
	}
	return file
}
