package node

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
)

func TestSupportWithoutQuorumOrSecrets(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		w.Burn(2)
		w.Burn(3)
		w.Up.Store(false)
		key := strings.Split(string(w.Read("/etc/kubernetes/pki/ca.key")), "\n")
		w.File("/etc/kubernetes/kine.env", `KINE_ENDPOINT="mysql://k:PLANTED%2F1@tcp(db)/k"`, 0o600)
		w.File("/var/lib/kubelet/config.yaml", "maxPods: 7\nstaticPodURLHeader: {X: [PLANTED]}", 0o600)
		w.File("/etc/kubernetes/manifests/kube-controller-manager.yaml", "spec: {priority: PLANTED", 0o600)
		w.File("/etc/kubernetes/manifests/kube-scheduler.yaml", `{apiVersion: v1, kind: Pod, spec: {containers: [{
  command: [kube-scheduler, --secret, PLANTED-2, --token-file=/etc/tokens],
  env: [{name: A, value: "PLANTED-3\nPLANTED-4"}]}]}}`, 0o600)
		log := []string{
			key[2], strings.Join(key, "\n"), strings.Join(key, `\n`), "joining with " + apptest.KnownToken,
			"--certificate-key " + apptest.KnownKey, `{\"password\":\"a PLANTED\"}`, "https://u:a/PLANTED@proxy",
			"HTTPS_PROXY=u:PLANTED@proxy", "Authorization: Basic PLANTED", "AWS_SECRET_ACCESS_KEY=PLANTED",
			"eyJPLANTED.PLANTED.PLANTED", "EnvVar{Name:DB,Value:PLANTED,}", "saw PLANTED/1 PLANTED-2 PLANTED-4", "disk is full",
		}
		w.Host.Handle("journalctl", func([]string) ([]byte, error) { return []byte(strings.Join(log, "\n")), nil })
		text, err := textOf(Support(t.Context(), &app.App{Ports: w.Ports()}))
		must(t, err)
		for line := range strings.Lines(text) {
			for _, secret := range []string{"PLANTED", key[1], key[2], apptest.KnownToken, apptest.KnownKey} {
				if strings.Contains(line, secret) {
					t.Errorf("a secret is in %q", line)
				}
			}
		}
		for _, want := range []string{
			"role: control-plane", "quorum", "maxPods: 7", "--token-file=/etc/tokens", "disk is full",
			"not collected: kube-controller-manager.yaml",
		} {
			if !strings.Contains(text, want) {
				t.Errorf("%q is missing", want)
			}
		}
	})
}
