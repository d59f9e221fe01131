package upgrade

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/faults"
)

func TestKubeletOverrides(t *testing.T) {
	const (
		doc    = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n"
		dropIn = "/etc/kubelet.d/10-own.conf"
	)
	onPlane(t, func(t *testing.T, p *plane) {
		flags := func(text string) { p.File("/etc/default/kubelet", "KUBELET_EXTRA_ARGS="+text+"\n", 0o600) }
		refused := func(setting, source string) {
			t.Helper()
			p.refused(func() error { return p.apply(doc + setting) }, faults.CodePreflight, "no effect", source)
		}
		flags("--config=/etc/other.yaml")
		refused("maxPods: 99", "does not read")
		flags("--config-dir=/etc/kubelet.d --max-pods 50 --pod-max-pids=9 --kube-reserved=cpu=1 --healthz-port=10300")
		p.File(dropIn, doc+"evictionHard: {memory.available: 1Gi}\nsyncFrequency: 2m", 0o600)
		refused("maxPods: 99", "--max-pods")
		refused("podPidsLimit: 99", "--pod-max-pids")
		refused("kubeReserved: {memory: 1Gi}", "--kube-reserved")
		refused("evictionHard: {memory.available: 2Gi}", dropIn)

		p.app.Healthy = func(_ context.Context, url string) error {
			if strings.Contains(url, ":10248") {
				return errors.New("connection refused")
			}
			return nil
		}
		p.must(p.apply(doc + "maxPods: 50\nsyncFrequency: 120s\nkubeReserved: {cpu: '1'}\nevictionHard: {nodefs.available: 5%}"))

		p.editConfigMap("kubelet-config", "kubelet", "maxPods: 50", "maxPods: 51")
		p.must(p.upgrade())
		p.editConfigMap("kubelet-config", "kubelet", "maxPods: 51", "maxPods: 52")
		_, err := Refresh(t.Context(), p.app, ReconfigureInput{}, func(string) {}, p.notify)
		p.must(err)
		if strings.Count(strings.Join(p.warnings, "\n"), "--max-pods overrides it") != 2 {
			t.Errorf("the warnings are %q", p.warnings)
		}
	})
}
