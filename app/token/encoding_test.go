package token

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/sharedsecret"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/discovery"
	"github.com/hactl/hactl/phases/bootstrap/token"
)

const markedShared = "\ufeff" + knownShared + "\r\n"

func TestSharedSecretWithBOM(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := sharedInput()
		in.Shared.Value = markedShared
		apptest.NewJoinWorldOf(t, in).MustJoin(sharedJoin(knownShared, true))
	})
}

// A cluster whose secret includes the byte order mark of its file keeps that secret.
func TestUndecodedSharedSecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(app.Explain(err))
			}
		}
		raw, err := sharedsecret.Parse("K10" + config.Secret(strings.Repeat("0", 64)) + "::server:\ufeff" + knownShared)
		must(err)
		ctx, quiet, first := t.Context(), func(workflow.Event) {}, apptest.NewWorld(t)
		first.Must(sharedInput())
		info := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-public", Name: "cluster-info"}}
		must(first.API.Get(ctx, info))
		info.Annotations[sharedsecret.Annotation] = token.ID(raw.Token)
		must(first.API.Set(info))

		in := sharedInput()
		in.Shared.Value = markedShared
		a, access := &app.App{Ports: first.Ports()}, app.Access{Kubeconfigs: []string{"/etc/kubernetes/admin.conf"}}
		_, err = RotateShared(ctx, a, access, in.Shared, quiet)
		must(err)
		first.Must(in)
		shown, err := ShowShared(ctx, a, access, markedShared, quiet)
		must(err)
		if !shown.Accepted || shown.Token != raw.Token.Reveal() {
			t.Fatal("rotate or init replaced the secret")
		}

		ports := apptest.NewJoinWorldBeside(first).Ports()
		find := ports.Discovery
		ports.Discovery = func(ctx context.Context, d *discovery.Task) (*discovery.Found, error) {
			if d.Discovery.Token.Token != raw.Token || d.Discovery.TLSBootstrapToken != raw.Token {
				return nil, &discovery.OtherSecretError{Current: token.ID(raw.Token)}
			}
			return find(ctx, d)
		}
		_, err = bootstrap.Join(ctx, &app.App{Ports: ports}, sharedJoin(markedShared, true), func(string) {}, quiet)
		must(err)
	})
}
