// Package etcdservice reads an etcd that another installer runs as a systemd service with an
// environment file, as kubespray does on control planes.
package etcdservice

import (
	"context"
	"path"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/port/host"
)

// The service.
const (
	Unit     = "etcd.service"
	UnitFile = "/etc/systemd/system/" + Unit
	// RetiredUnit is where the unit stays once its member has become a static pod.
	RetiredUnit = UnitFile + ".before-hactl"
)

// fileLimit is how much of a file is read, in bytes.
const fileLimit = 1 << 20

// Service is the etcd of this machine.
type Service struct {
	// Files are the unit and its environment files.
	Files     []string
	variables map[string]string
}

// Find returns nil unless this machine has such a service.
func Find(ctx context.Context, files host.Files) *Service {
	s := &Service{Files: []string{UnitFile}, variables: map[string]string{}}
	for name, file := range assignments(ctx, files, UnitFile) {
		if name == "EnvironmentFile" {
			s.Files = append(s.Files, strings.TrimPrefix(file, "-"))
			for name, value := range assignments(ctx, files, s.Files[len(s.Files)-1]) {
				s.variables[name] = value
			}
		}
	}
	if s.Flag("data-dir") == "" {
		return nil
	}
	return s
}

// assignments yields the lines NAME=VALUE of a file, and nothing if it cannot be read.
func assignments(ctx context.Context, files host.Files, file string) func(yield func(name, value string) bool) {
	return func(yield func(name, value string) bool) {
		data, _ := files.ReadHead(ctx, file, fileLimit)
		for line := range strings.Lines(string(textfile.Decode(data))) {
			name, value, found := strings.Cut(strings.TrimSpace(line), "=")
			if found && !strings.ContainsAny(name, "#;") && !yield(strings.TrimSpace(name), strings.Trim(strings.TrimSpace(value), `"'`)) {
				return
			}
		}
	}
}

// Flag returns the value of a flag of etcd, "" if it is not set.
func (s *Service) Flag(name string) string {
	return s.variables["ETCD_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))]
}

// KeysOf returns where the key of a CA may be.
func KeysOf(cert string) []string {
	base := strings.TrimSuffix(cert, path.Ext(cert))
	if path.Ext(cert) == ".pem" {
		return []string{base + "-key.pem", base + ".key"}
	}
	return []string{base + ".key", base + "-key.pem"}
}

// Authority returns the files of the CA. Its key need not exist.
func (s *Service) Authority() keypair.Files {
	cert := s.Flag("trusted-ca-file")
	return keypair.Files{Cert: cert, Key: KeysOf(cert)[0], CN: "etcd-ca"}
}

// Leaves returns the member's certificates, by the names that they have with stacked etcd. A file
// that serves two purposes is listed once.
func (s *Service) Leaves() map[string]keypair.Files {
	leaves := map[string]keypair.Files{}
	for name, f := range map[string]keypair.Files{
		"etcd/server":             {Cert: s.Flag("cert-file"), Key: s.Flag("key-file")},
		"etcd/peer":               {Cert: s.Flag("peer-cert-file"), Key: s.Flag("peer-key-file")},
		"etcd/healthcheck-client": {Cert: s.variables["ETCDCTL_CERT"], Key: s.variables["ETCDCTL_KEY"]},
	} {
		if path.IsAbs(f.Cert) && (name == "etcd/server" || f.Cert != s.Flag("cert-file")) {
			leaves[name] = f
		}
	}
	return leaves
}

// Tuning returns the flags by which the member differs from etcd's defaults (etcd v3.5), as far as
// they matter for a member that replaces it.
func (s *Service) Tuning() map[string]string {
	tuning := map[string]string{}
	for name, usual := range map[string]string{
		"quota-backend-bytes": "2147483648", "max-request-bytes": "1572864", "election-timeout": "1000", "heartbeat-interval": "100",
		"auto-compaction-retention": "0", "auto-compaction-mode": "periodic", "cipher-suites": "", "wal-dir": "", "listen-metrics-urls": "",
	} {
		if value := s.Flag(name); value != "" && value != usual {
			tuning[name] = value
		}
	}
	return tuning
}
