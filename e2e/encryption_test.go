//go:build e2e && soak

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/phases/port/kube"
)

const wantsEncryption = "---\napiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nsecretsEncryption: true\n"

func threeWithSecret(t *testing.T, name, settings string) (*atRest, initResult) {
	lab, r := balanced(t, name, 0, settings)
	if t.Failed() {
		t.FailNow()
	}
	return plantSecret(t, lab, lab.Node("cp-1"), lab.Node("cp-2"), lab.Node("cp-3")), r
}

// TestEncryption enables encryption on three control planes as the docs show it. Each later
// subtest leaves it enabled, but for the last.
func TestEncryption(t *testing.T) {
	t.Parallel()
	a, r := threeWithSecret(t, "encrypt", "")
	cp, last := a.planes[0], a.planes[2]
	a.plain(t)
	p := openPage(t, a.lab, "encryption.md")
	underLoad(t, a.lab, "enable", 0, func() { p.section(t, "Enable it on a running cluster") })
	p.section(t, "Check it")
	a.encrypted(t)
	t.Run("Kept", func(t *testing.T) {
		mustNotDiffer(t, last)
		mustHactl(t, last, "node", "refresh")
		mustHactl(t, last, "upgrade", "node", "--certificate-renewal=false")
		a.encrypted(t)
	})
	t.Run("Killed", a.killedInEachStage)
	t.Run("Join", func(t *testing.T) { // with the certificates that were uploaded before there was a key
		reset(t, last)
		mustJoin(t, last, r)
		a.encrypted(t)
	})
	t.Run("NodeOff", func(t *testing.T) {
		fatalIf(t, last.PowerOff(t.Context()))
		a.refusedWith(t, hactl(t, cp, "encryption", "rotate"), "these do not: "+last.Name())
		fatalIf(t, last.Boot(t.Context()))
		a.drive(t, last, "enable")
		a.encrypted(t)
	})
	t.Run("Disable", func(t *testing.T) {
		waitHealthy(t, cp)
		underLoad(t, a.lab, "disable", 0, func() { a.drive(t, cp, "disable") })
		a.plain(t)
		mustNotDiffer(t, last)
	})
}

func (a *atRest) killedInEachStage(t *testing.T) {
	first, cp := a.encrypted(t), a.planes[0]
	for i, stage := range []string{"read", "write", "drop"} {
		a.kill(t, cp, "rotate", point{stage + "/server", "started", time.Duration(i+1) * time.Second})
		r := a.step(t, cp, "rotate")
		for _, command := range []string{"encryption disable", "upgrade node", "node refresh"} {
			a.refusedWith(t, hactl(t, cp, strings.Fields(command)...), "must wait")
		}
		if said := hactl(t, cp, "status", "-o", "json").stdout; !strings.Contains(said, "hactl encryption rotate --continue") {
			t.Errorf("the status lacks the next command:\n%s", said)
		}
		for _, name := range r.Next {
			a.step(t, a.lab.Node(name), "rotate --continue")
		}
	}
	if a.encrypted(t) == first {
		t.Error("the key has not changed")
	}
}

// TestEncryptionMany rotates the key of 10,000 Secrets of 1 KiB under load.
func TestEncryptionMany(t *testing.T) {
	a, _ := threeWithSecret(t, "encrypt-many", wantsEncryption)
	a.createSecrets(t, 10_000)
	first := a.encrypted(t)
	underLoad(t, a.lab, "rotate", 0, func() {
		began := time.Now()
		for _, n := range append(a.planes, a.planes[0]) {
			a.step(t, n, "rotate")
		}
		o, peak := measured(t, a.planes[1], "encryption", "rotate", "--continue")
		t.Logf("the run that rewrites took %.1f s and %d MB\n%s%s", o.took.Seconds(), peak/1e6, o.stdout, o.stderr)
		if o.code != 0 || budget.Strict() && (o.took > 2*time.Minute || peak > 100e6) {
			t.Errorf("exit code %d; want 0 within 2 minutes and 100 MB", o.code)
		}
		a.drive(t, a.planes[0], "rotate --continue")
		t.Logf("the rotation took %.0f s", time.Since(began).Seconds())
	})
	if a.encrypted(t) == first {
		t.Error("the key has not changed")
	}
}

func (a *atRest) createSecrets(t *testing.T, count int) {
	settings, err := clientcmd.RESTConfigFromKubeConfig([]byte(must(t, a.planes[0], "cat", "/etc/kubernetes/admin.conf")))
	fatalIf(t, err)
	settings.Dial, settings.Proxy = a.lab.Dial, http.ProxyURL(nil)
	api := kube.NewClient(func(context.Context) (*rest.Config, error) { return settings, nil })
	var group errgroup.Group
	group.SetLimit(16)
	for i := range count {
		group.Go(func() error {
			return api.Create(t.Context(), &corev1.Secret{
				ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: fmt.Sprint("many-", i)},
				Data:       map[string][]byte{"a": make([]byte, 1<<10)},
			})
		})
	}
	fatalIf(t, group.Wait())
}
