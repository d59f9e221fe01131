package bootstrap_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/ranges"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// creation is a way to run init with something that a check of new clusters finds.
type creation struct {
	program string
	change  func(*bootstrap.InitInput)
	// isRepeated runs init under the name kubeadm first.
	isRepeated      bool
	refused, warned bool
}

func creations(check string) map[string]creation {
	return map[string]creation{
		"New":      {refused: true},
		"Prepared": {refused: true, change: func(in *bootstrap.InitInput) { in.Prepare = &bootstrap.Sources{} }},
		"Ignored":  {warned: true, change: func(in *bootstrap.InitInput) { in.Config.Node.IgnorePreflight = []string{check} }},
		"Repeated": {warned: true, isRepeated: true},
		"Kubeadm":  {program: "kubeadm"},
	}
}

// run returns the text of the refusal or of the warnings.
func (c creation) run(t *testing.T, w *apptest.World, check string, input func() bootstrap.InitInput) string {
	var warnings []string
	initAs := func(program string, in bootstrap.InitInput) error {
		a := &app.App{Ports: w.Ports()}
		a.Program = program
		_, err := bootstrap.Init(t.Context(), a, in, func(string) {}, func(e workflow.Event) {
			if e.Kind == workflow.Warning && strings.Contains(e.Reason, check+": ") {
				warnings = append(warnings, e.Reason)
			}
		})
		return err
	}
	if c.isRepeated {
		if err := initAs("kubeadm", input()); err != nil {
			t.Fatal(err)
		}
	}
	in := input()
	if c.change != nil {
		c.change(&in)
	}
	err := initAs(c.program, in)
	if !c.refused {
		if err != nil || c.warned != (len(warnings) > 0) {
			t.Fatalf("got the warnings %q and the error %v", warnings, err)
		}
		return strings.Join(warnings, "\n")
	}
	report, isReport := errors.AsType[*preflight.Report](err)
	if !isReport || !slices.Contains(strings.FieldsFunc(report.IgnoreFlag(), isSeparator), check) {
		t.Fatalf("want a refusal by %s that can be ignored, got %v", check, err)
	}
	if changes := w.Changes.Load(); changes > 0 {
		t.Errorf("the refused run has made %d changes", changes)
	}
	return app.Explain(err).String()
}

func isSeparator(r rune) bool { return r == '=' || r == ',' }

func TestInitRefusesAPublishedToken(t *testing.T) {
	cases := creations(config.PublicTokenCheck)
	cases["PhaseAlone"] = creation{refused: true, change: func(in *bootstrap.InitInput) { in.Only = []string{"bootstraptoken"} }}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c.run(t, apptest.NewWorld(t), config.PublicTokenCheck, func() bootstrap.InitInput {
					in := apptest.Input()
					in.Config.Tokens[0].Value = config.KubeadmExampleToken
					return in
				})
			})
		})
	}
}

// People write the manifests first in order to edit them. The cluster has no token yet.
func TestInitRefusesAPublishedTokenAfterSinglePhases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		for _, phase := range []string{"certs", "kubeconfig", "etcd", "control-plane"} {
			in := apptest.Input()
			in.Only = []string{phase}
			if _, _, err := w.Init(t.Context(), in, nil); err != nil {
				t.Fatal(err)
			}
		}
		in := apptest.Input()
		in.Config.Tokens[0].Value = config.KubeadmExampleToken
		_, _, err := w.Init(t.Context(), in, nil)
		if err == nil || !strings.Contains(app.Explain(err).String(), config.PublicTokenCheck) {
			t.Errorf("want a refusal by %s, got %v", config.PublicTokenCheck, err)
		}
	})
}

func TestAJoinCommandWithOnlyTheKeyIsACredential(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := apptest.Input()
		in.HideToken = true
		in.UploadCerts = false
		in.Config.CertificateKey = apptest.KnownKey
		in.Config.Cluster.ControlPlaneEndpoint = config.HostPort{Host: "10.0.0.11", Port: config.DefaultBindPort}
		r, _, err := apptest.NewWorld(t).Init(t.Context(), in, nil)
		if err != nil {
			t.Fatal(err)
		}
		if hasKey := strings.Contains(r.Join.ControlPlane, apptest.KnownKey); hasKey != r.HasCredential() {
			t.Errorf("HasCredential is %t for: %s", r.HasCredential(), r.Join.ControlPlane)
		}
	})
}

func withRoutes(w *apptest.World, table string) *apptest.World {
	w.Host.Handle("ip", func([]string) ([]byte, error) { return []byte(table), nil })
	return w
}

func TestInitRefusesARangeWithARoute(t *testing.T) {
	const route = "10.244.0.0/20 via 172.27.0.1 dev tun0"
	for name, c := range creations(ranges.CheckName) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				text := c.run(t, withRoutes(apptest.NewWorld(t), route), ranges.CheckName, apptest.Input)
				blames := strings.Contains(text, "networking.podSubnet 10.244.0.0/16 contains the route "+route)
				offers := strings.Contains(text, "such as 10.42.0.0/16")
				if blames != (c.refused || c.warned) || offers != (c.refused || c.isRepeated) {
					t.Errorf("blames the range: %t, offers another: %t, in: %s", blames, offers, text)
				}
			})
		})
	}
}

func TestInitWarnsOfAWiderRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		creation{warned: true}.run(t, withRoutes(apptest.NewWorld(t), "10.0.0.0/8 dev tun0"), ranges.CheckName, apptest.Input)
	})
}
