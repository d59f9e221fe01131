package token

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/sharedsecret"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/discovery"
)

const knownShared = config.Secret("lb-cluster-gd")

// sharedInput is the input of an init with a shared secret.
func sharedInput() bootstrap.InitInput {
	in := apptest.Input()
	in.Config.CertificateKey, in.Config.Tokens, in.UploadCerts = "", nil, false
	in.Shared = app.SharedSecret{Value: knownShared, File: "/root/secret", TTL: 24 * time.Hour, AllowWeak: true}
	return in
}

// sharedJoin is the input of a join with a shared secret.
func sharedJoin(secret config.Secret, controlPlane bool) bootstrap.JoinInput {
	in := apptest.Worker()
	in.Config.Discovery.Token.Token, in.Config.Discovery.Token.UnsafeSkipCAVerification = "", false
	if controlPlane {
		in.Config.ControlPlane = &config.JoinControlPlane{}
	}
	in.Shared = secret
	return in
}

// Init and all joins need only the shared secret, and never show it.
func TestSharedSecret(t *testing.T) {
	derived, err := sharedsecret.Parse(knownShared)
	if err != nil {
		t.Fatal(err)
	}
	for _, controlPlane := range []bool{false, true} {
		t.Run(fmt.Sprint("ControlPlane", controlPlane), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				first := apptest.NewWorld(t)
				r, told, err := first.Init(t.Context(), sharedInput(), nil)
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				const command = "hactl join lb.example.com:6443 --shared-secret-file /root/secret"
				if r.Join.Worker != command || r.Join.ControlPlane != command+" --control-plane" {
					t.Errorf("the commands are %s and %s", r.Join.Worker, r.Join.ControlPlane)
				}
				shown, err := json.Marshal(r)
				if err != nil {
					t.Fatal(err)
				}
				var text strings.Builder
				if err := r.Text(&text); err != nil {
					t.Fatal(err)
				}
				all := fmt.Sprintf("%s%s%+v", shown, text.String(), told)
				for _, secret := range []config.Secret{knownShared, derived.Token, derived.CertificateKey} {
					if strings.Contains(all, secret.Reveal()) {
						t.Errorf("init shows a secret:\n%s", all)
					}
				}
				changes := first.Changes.Load()
				first.Must(sharedInput())
				if n := first.Changes.Load() - changes; n > 0 {
					t.Errorf("a second run changes something %d times", n)
				}
				apptest.NewJoinWorldBeside(first).MustJoin(sharedJoin(knownShared, controlPlane))
			})
		})
	}
}

func TestSharedSecretRefused(t *testing.T) {
	digest := strings.Repeat("0", 64)
	cases := map[string]struct {
		reason string
		in     bootstrap.JoinInput
		change func(*apptest.JoinWorld)
		code   faults.Code
		what   string
	}{
		"Impostor": {"it has the token, and so signed its own CA", sharedJoin(knownShared, false), func(w *apptest.JoinWorld) {
			other := apptest.NewAuthority(w.T, w.Now(), "kubernetes")
			w.Found = func(f *discovery.Found) { f.CA = []byte(other.PEM) }
		}, faults.CodeUnsafe, "has not the CA"},
		"Beside": {"it signed the cluster's CA next to its own", sharedJoin(knownShared, false), func(w *apptest.JoinWorld) {
			other := apptest.NewAuthority(w.T, w.Now(), "kubernetes")
			w.Found = func(f *discovery.Found) { f.CA = append([]byte(other.PEM), f.CA...) }
		}, faults.CodeUnsafe, "does not belong to the cluster"},
		"OtherKey": {"the certificates were uploaded again", sharedJoin(knownShared, false), func(w *apptest.JoinWorld) {
			if _, _, err := createTokens(w.T.Context(), w.First, tokenInput("", UploadedJoin)); err != nil {
				w.T.Fatal(err)
			}
		}, faults.CodeFailed, "does not open the certificates"},
		"WorkerOnly": {"it does not open the certificates", sharedJoin(config.Secret("K10"+digest+"::abcdef.0123456789abcdef"), true), nil, faults.CodeUsage, "only workers"},
		"Both":       {"they contradict each other", func() bootstrap.JoinInput { in := apptest.Worker(); in.Shared = knownShared; return in }(), nil, faults.CodeUsage, "together"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewJoinWorldOf(t, sharedInput())
				if c.change != nil {
					c.change(w)
				}
				before := w.Everything()
				_, _, err := w.Join(t.Context(), c.in, nil)
				if x := app.Explain(err); err == nil || x.Code != c.code || !strings.Contains(x.What, c.what) || len(x.Fix) == 0 {
					t.Errorf("%s: %+v", c.reason, x)
				}
				if len(before) != len(w.Everything()) {
					t.Errorf("%s: the join changed something", c.reason)
				}
			})
		})
	}
}

// A node that has joined trusts the CA of its cluster, but no other one next to it.
func TestSharedSecretAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorldOf(t, sharedInput())
		w.MustJoin(sharedJoin(knownShared, false))
		w.MustJoin(sharedJoin(knownShared, false))
		other := apptest.NewAuthority(t, w.Now(), "kubernetes")
		w.Found = func(f *discovery.Found) { f.CA = append([]byte(other.PEM), f.CA...) }
		if _, _, err := w.Join(t.Context(), sharedJoin(knownShared, false), nil); err == nil || app.Explain(err).Code != faults.CodeUnsafe {
			t.Errorf("an impostor is accepted: %v", err)
		}
	})
}

// While the cluster gets another CA, it has two, and only the earlier one was uploaded.
func TestSharedSecretTwoCAs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorldOf(t, sharedInput())
		next := apptest.NewAuthority(t, w.Now(), "next")
		w.Found = func(f *discovery.Found) { f.CA = append(f.CA, next.PEM...) }
		w.MustJoin(sharedJoin(knownShared, false))
	})
}

// A cluster that was created without a shared secret can be given one, and a new one.
func TestRotateShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		rotate := func(in app.SharedSecret) config.Secret {
			r, err := RotateShared(t.Context(), &app.App{Ports: w.First.Ports()}, apptest.Access(), in, func(workflow.Event) {})
			if err != nil {
				t.Fatal(app.Explain(err))
			}
			if (r.Secret == "") == (in.Value == "") || (r.Expires == nil) != (in.TTL == 0) {
				t.Errorf("the result is %+v", r)
			}
			return config.Secret(r.Secret)
		}
		rotate(app.SharedSecret{Value: knownShared, TTL: time.Hour, AllowWeak: true})
		rotate(app.SharedSecret{Value: knownShared, TTL: 24 * time.Hour, AllowWeak: true})
		v, err := ShowShared(t.Context(), &app.App{Ports: w.First.Ports()}, apptest.Access(), knownShared, func(workflow.Event) {})
		if err != nil || !v.Accepted || v.Expires.Sub(w.Now()) < 23*time.Hour {
			t.Errorf("the secret is accepted: %+v, %v", v, err)
		}
		fresh := rotate(app.SharedSecret{})
		if v, err := ShowShared(t.Context(), &app.App{Ports: w.First.Ports()}, apptest.Access(), knownShared, func(workflow.Event) {}); err != nil || v.Accepted {
			t.Errorf("the old secret is still accepted: %v", err)
		}
		w.MustJoin(sharedJoin(fresh, true))
		ca, err := certs.ParseCerts(w.Read(w.First.Host, "/etc/kubernetes/pki/ca.crt"))
		if err != nil {
			t.Fatal(err)
		}
		secret, err := sharedsecret.Parse(fresh)
		if err != nil {
			t.Fatal(err)
		}
		third := apptest.NewMachineOf(w.First, "worker-1", "10.0.0.21")
		third.MustJoin(sharedJoin(secret.ForWorkers(ca[0]), false))
	})
}
