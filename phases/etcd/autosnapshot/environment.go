package autosnapshot

import (
	"bytes"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/internal/workflow"
)

// environmentFile has the variables of the service. Unlike a unit it is private: the URL of
// a proxy can contain a password.
const environmentFile = "/etc/hactl/snapshots.env"

// environment returns environmentFile with the variables that decide how a bucket is
// reached, nil if there are none.
func (s *Setup) environment() (data []byte) {
	names := []string{
		"HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "NO_PROXY", "no_proxy",
		"AWS_PROFILE", "SSL_CERT_FILE", "SSL_CERT_DIR",
	}
	// See EnvironmentFile= in systemd.exec(5).
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	for _, variable := range slices.Sorted(slices.Values(s.Environ)) {
		name, value, _ := strings.Cut(variable, "=")
		if s3.IsObject(s.Dir) && value != "" && slices.Contains(names, name) {
			data = fmt.Appendf(data, "%s=\"%s\"\n", name, escape.Replace(value))
		}
	}
	return data
}

// EnvironmentPhase gives the service the proxy, the profile and the trusted CAs of Environ.
// It runs before EnablePhase.
func EnvironmentPhase() workflow.Phase[Setup] {
	return workflow.Phase[Setup]{
		Name: "environment", Title: "record how the bucket is reached", Hidden: true, Writes: []string{environmentFile},
		Observe: func(ctx context.Context, s *Setup) (workflow.State, error) {
			if err := s.check(ctx); err != nil {
				return workflow.Missing, err
			}
			have, err := nodefiles.ReadIfExists(ctx, s.Host, environmentFile)
			return workflow.DoneIf(bytes.Equal(have, s.environment()), err)
		},
		Apply: func(ctx context.Context, s *Setup) error {
			data := s.environment()
			if data == nil {
				return s.Host.Remove(ctx, environmentFile)
			}
			// Other users' hactl looks for its settings in this directory.
			if err := s.Host.Mkdir(ctx, path.Dir(environmentFile), 0o755); err != nil {
				return err
			}
			return s.Host.WriteFile(ctx, environmentFile, data, 0o600)
		},
	}
}
