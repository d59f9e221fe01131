package datastore

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

func TestUnverifiedServerIsRefusedOnlyForANewCluster(t *testing.T) {
	for name, c := range map[string]struct {
		endpoint, caFile string
		exists, runs     bool
		want             string
	}{
		"New":           {endpoint: "db.example.com", want: "refusal"},
		"LocalhostName": {endpoint: "localhost.example.com", want: "refusal"},
		"Verified":      {endpoint: "db.example.com", caFile: "/etc/ca.crt"},
		"Localhost":     {endpoint: "localhost/cluster"},
		"Loopback":      {endpoint: "127.0.0.2:6432"},
		"LoopbackIPv6":  {endpoint: "[::1]:5432"},
		"JoinOrRestore": {endpoint: "db.example.com", exists: true, want: "warning"},
		"InitAgain":     {endpoint: "db.example.com", runs: true, want: "warning"},
	} {
		t.Run(name, func(t *testing.T) {
			task, h, _ := plane(t, config.Datastore{Type: config.Postgres, Endpoint: c.endpoint, CAFile: c.caFile})
			task.IsNew = !c.exists
			if c.runs {
				check(t, h.WriteFile(t.Context(), manifest, []byte("pod"), 0o600))
			}
			got := ""
			err := task.checkTLS(t.Context())
			if _, warns := errors.AsType[faults.WarningError](err); warns {
				got = "warning"
			} else if err != nil {
				got = "refusal"
			}
			if got != c.want {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
