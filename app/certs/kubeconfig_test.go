package certs

import (
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

func TestUserKubeconfig(t *testing.T) {
	cases := map[string]struct {
		reason   string
		in       UserInput
		change   func(*testing.T, *apptest.World)
		server   string // "": refused
		code     faults.Code
		warnings int
	}{
		"Cluster": {reason: "the cluster tells its endpoint", in: UserInput{Validity: time.Hour}, server: "https://lb.example.com:6443"},
		"Config":  {reason: "the file tells the endpoint", in: UserInput{Validity: time.Hour, Config: func() *config.Init { c := apptest.Input().Config; c.Cluster.ControlPlaneEndpoint.Port = 8443; return c }()}, server: "https://lb.example.com:8443"},
		"Local":   {reason: "without an endpoint it is this node", in: UserInput{Validity: time.Hour, Config: &config.Init{}}, server: "https://10.0.0.11:6443"},
		"Token":   {reason: "groups are the token's", in: UserInput{Validity: time.Hour, Token: "secret", Organizations: []string{"x"}}, server: "https://lb.example.com:6443", warnings: 1},
		"Masters": {reason: "nobody can take it back", in: UserInput{Validity: 2 * certs.DefaultValidity, Organizations: []string{"system:masters"}}, server: "https://lb.example.com:6443", warnings: 2},
		"Long":    {reason: "it ends with the CA", in: UserInput{Validity: 2 * certs.DefaultCAValidity}, server: "https://lb.example.com:6443", warnings: 1},
		"Zero":    {reason: "it would be of no use", in: UserInput{}, code: faults.CodeUsage},
		"Down": {reason: "the cluster cannot tell its endpoint", in: UserInput{Validity: time.Hour}, change: func(_ *testing.T, w *apptest.World) {
			w.API.HandleRaw("/readyz", func() ([]byte, error) { return nil, &kube.KubeconfigError{Paths: []string{"/x"}} })
		}, code: faults.CodeUsage},
		"NoCA": {reason: "this is no control plane", in: UserInput{Validity: time.Hour}, change: func(_ *testing.T, w *apptest.World) { w.Gone("/etc/kubernetes/pki/ca.crt") }, code: faults.CodeFailed},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
				if c.change != nil {
					c.change(t, w)
				}
				c.in.Access, c.in.Name = apptest.Access(), "jane"
				var warnings []string
				got, err := UserKubeconfig(t.Context(), &app.App{Ports: w.Ports()}, c.in, func(e workflow.Event) { warnings = append(warnings, e.Reason) })
				if c.server == "" {
					if x := app.Explain(err); err == nil || x.Code != c.code || len(x.Fix) == 0 {
						t.Errorf("%s: %v", c.reason, x)
					}
					return
				}
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				conf, err := clientcmd.Load([]byte(got.Reveal()))
				if err != nil {
					t.Fatal(err)
				}
				if server := conf.Clusters["kubernetes"].Server; server != c.server {
					t.Errorf("%s: server %s, want %s", c.reason, server, c.server)
				}
				if len(warnings) != c.warnings {
					t.Errorf("%s: %d warnings, want %d: %q", c.reason, len(warnings), c.warnings, warnings)
				}
			})
		})
	}
}
