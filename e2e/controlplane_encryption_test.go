//go:build linux && e2e && soak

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
	"github.com/hactl/hactl/internal/port/kube"
)

const wantsEncryption = "---\napiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nsecretsEncryption: true\n"

// TestEncryptionMany measures how three control planes encrypt 10,000 Secrets of 1 KiB.
func TestEncryptionMany(t *testing.T) {
	lab, _ := balanced(t, "encrypt-many", 0, "")
	a := plantSecret(t, lab, lab.Node("cp-1"), lab.Node("cp-2"), lab.Node("cp-3"))
	a.createSecrets(t, 10_000, 1<<10)
	longest, peak := a.measure(t, "enable", func() { a.drive(t, a.planes[0], "enable") })
	if budget.Strict() && (longest > 120 || peak > 100e6) {
		t.Error("want at most 2 minutes and 100 MB")
	}
	a.encrypted(t)
}

// TestEncryption encrypts the Secrets of three control planes, as the docs show it. Some have the
// largest size that is allowed. The subtests can run alone.
func TestEncryption(t *testing.T) {
	lab, r := balanced(t, "encrypt", 0, "")
	a := plantSecret(t, lab, lab.Node("cp-1"), lab.Node("cp-2"), lab.Node("cp-3"))
	cp, last := a.planes[0], a.planes[2]
	a.plain(t)
	p := openPage(t, lab, "encryption.md")
	a.createSecrets(t, 32, corev1.MaxSecretSize)
	a.measure(t, "enable", func() { p.section(t, "Enable it node by node") })
	p.section(t, "Check it")
	a.encrypted(t)
	t.Run("Kept", func(t *testing.T) {
		mustNotDiffer(t, last)
		mustHactl(t, last, "node", "refresh")
		mustHactl(t, last, "upgrade", "node", "--certificate-renewal=false")
		a.encrypted(t)
	})
	t.Run("Rotate", func(t *testing.T) {
		first := a.encrypted(t)
		underLoad(t, lab, "rotate", 0, func() { a.drive(t, cp, "rotate") })
		if a.encrypted(t) == first {
			t.Error("the key has not changed")
		}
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

// measure runs a change under load. It returns the seconds of the longest run of hactl on the node
// that rewrites the Secrets, which includes restarts, and its peak memory in bytes.
func (a *atRest) measure(t *testing.T, what string, change func()) (longest, peak int) {
	const watch = `while sleep 0.5; do for p in $(pgrep -x hactl); do
		echo $(ps -o etimes= $p) $(grep VmHWM /proc/$p/status); done; done >/root/samples`
	n, began := a.planes[1], time.Now()
	fatalIf(t, n.WriteFile(t.Context(), "/root/watch", []byte(watch), 0o600))
	must(t, n, "systemd-run", "-q", "--unit=watch-"+what, "sh", "/root/watch")
	underLoad(t, a.lab, what, 0, change)
	must(t, n, "systemctl", "stop", "watch-"+what)
	for line := range strings.Lines(must(t, n, "cat", "/root/samples")) {
		var seconds, kibibytes int
		if _, err := fmt.Sscanf(line, "%d VmHWM: %d", &seconds, &kibibytes); err == nil {
			longest, peak = max(longest, seconds), max(peak, kibibytes<<10)
		}
	}
	t.Logf("%s took %.0f s; the run that rewrites took %d s and %d MB", what, time.Since(began).Seconds(), longest, peak/1e6)
	if peak == 0 {
		t.Error("no run of hactl was measured")
	}
	return longest, peak
}

func (a *atRest) createSecrets(t *testing.T, count, size int) {
	settings, err := clientcmd.RESTConfigFromKubeConfig([]byte(must(t, a.planes[0], "cat", "/etc/kubernetes/admin.conf")))
	fatalIf(t, err)
	settings.Dial, settings.Proxy = a.lab.Dial, http.ProxyURL(nil)
	api := kube.NewClient(func(context.Context) (*rest.Config, error) { return settings, nil })
	var group errgroup.Group
	group.SetLimit(min(16, corev1.MaxSecretSize/size)) // more would overload the cluster
	for i := range count {
		group.Go(func() error {
			return api.Create(t.Context(), &corev1.Secret{
				ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: fmt.Sprint("many-", i)},
				Data:       map[string][]byte{"a": make([]byte, size)},
			})
		})
	}
	fatalIf(t, group.Wait())
}
